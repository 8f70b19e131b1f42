#!/usr/bin/env bash
# grpc-go v1.86.0: a message with a chunk of 32 KiB occupies, and zeroes, a buffer of 1 MiB.
#
# The default protobuf codec marshals messages that consist of one bytes field, as the chunks of an
# upload do. The program prints the capacity of the pooled buffer that holds each of them. It then
# marks the last byte of that buffer and marshals the message again, to see how much is zeroed.
#
# Guess: A pooled buffer is at most twice as large as its message, and larger chunks never cost more
# per byte than smaller ones.
# Behavior: The default pool has no size between 32 KiB and 1 MiB, and zeroes a buffer's whole capacity
# before it is reused. Four bytes of framing push a chunk of 32 KiB into that gap. The receiver's codec
# takes another buffer from the same pool. The pool options of a connection don't affect the codec, so
# the workaround is experimental.SetDefaultBufferPool with more sizes. These must reach the largest message:
# the default pool drops buffers above 2 MiB + 8 KiB, but no exported constructor does, so that one large
# message leaves a buffer which each later one above the largest size zeroes.
#
#     default pool, chunk of 31 KiB: buffer of 32 KiB, zeroed to its end: true
#     default pool, chunk of 32 KiB: buffer of 1024 KiB, zeroed to its end: true
#     default pool, chunk of 64 KiB: buffer of 1024 KiB, zeroed to its end: true
#     default pool, chunk of 1 MiB after one of 16 MiB: buffer of 1028 KiB
#     more sizes, chunk of 31 KiB: buffer of 32 KiB, zeroed to its end: true
#     more sizes, chunk of 32 KiB: buffer of 64 KiB, zeroed to its end: true
#     more sizes, chunk of 64 KiB: buffer of 128 KiB, zeroed to its end: true
#     more sizes, chunk of 1 MiB after one of 16 MiB: buffer of 16388 KiB
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main.go <<'EOF'
package main

import (
	"fmt"
	"log"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/encoding/proto"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/types/known/wrapperspb"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// marshal returns the whole pooled buffer of a message, after it has gone back to the pool.
func marshal(size int) []byte {
	buffers, err := encoding.GetCodecV2(proto.Name).Marshal(wrapperspb.Bytes(make([]byte, size)))
	must(err)
	defer buffers.Free()
	data := buffers[0].ReadOnlyData()
	return data[:cap(data)]
}

func show(pool string) {
	for _, kib := range []int{31, 32, 64} {
		buffer := marshal(kib << 10)
		buffer[len(buffer)-1] = 1
		marshal(kib << 10)
		fmt.Printf("%s, chunk of %d KiB: buffer of %d KiB, zeroed to its end: %t\n",
			pool, kib, len(buffer)>>10, buffer[len(buffer)-1] == 0)
	}
	marshal(16 << 20)
	fmt.Printf("%s, chunk of 1 MiB after one of 16 MiB: buffer of %d KiB\n", pool, len(marshal(1<<20))>>10)
}

func main() {
	show("default pool")
	pool, err := mem.NewBinaryTieredBufferPool(8, 12, 14, 15, 16, 17, 18, 19, 20)
	must(err)
	experimental.SetDefaultBufferPool(pool)
	show("more sizes")
}
EOF
go mod init finding
go get google.golang.org/grpc@v1.86.0
# With one thread and no garbage collection, the pool always returns the buffer that it got last.
go build -trimpath -o finding .
got=$(GOMAXPROCS=1 GOGC=off ./finding)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
