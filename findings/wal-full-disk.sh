#!/usr/bin/env bash
# tidwall/wal v1.2.1: after the disk fills up, the log returns the wrong entries and later fails to
# open.
#
# A program writes entry 1. Writing entry 2 fails because the disk is full. After space is freed,
# the program writes entry 2 again and then entry 3, both without an error. A file size limit
# simulates the full disk, leaving room either for nothing or for half of entry 2.
#
# Guess: The log either truncates the partially written entry 2 or rejects further use until it is
# reopened.
# Behavior: The failed entry stays in memory, so reading entry 3 returns entry 2. The part that fit
# stays on disk, and the log then cannot be reopened, which makes entry 1 inaccessible as well.
# After a failed write, close the log, truncate its last file to the size that it had before the
# write, and reopen it.
#
#     room for nothing: 1=apple 2=banana 3=banana, opened again: 1=apple 2=banana 3=cherry
#     room for half: 1=apple 2=banana 3=banana, opened again: log corrupt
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
	"errors"
	"fmt"
	"log"
	"os/signal"
	"strings"
	"syscall"

	"github.com/tidwall/wal"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// limitFiles makes writes beyond this many bytes of a file fail.
func limitFiles(size uint64) {
	var limit syscall.Rlimit
	must(syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit))
	limit.Cur = min(size, limit.Max)
	must(syscall.Setrlimit(syscall.RLIMIT_FSIZE, &limit))
}

func entries(l *wal.Log) string {
	var all []string
	for i := uint64(1); i <= 3; i++ {
		data, err := l.Read(i)
		must(err)
		all = append(all, fmt.Sprintf("%d=%s", i, data))
	}
	return strings.Join(all, " ")
}

func afterFullDisk(room uint64) string {
	dir := fmt.Sprint("log", room)
	l, err := wal.Open(dir, nil)
	must(err)
	must(l.Write(1, []byte("apple")))

	limitFiles(uint64(len("Lapple")) + room) // L: a byte for the length
	if err := l.Write(2, []byte("banana")); !errors.Is(err, syscall.EFBIG) {
		log.Fatal("the disk is not full: ", err)
	}
	limitFiles(1 << 62)

	must(l.Write(2, []byte("banana")))
	must(l.Write(3, []byte("cherry")))
	before := entries(l)
	must(l.Close())
	l, err = wal.Open(dir, nil)
	if err != nil {
		return fmt.Sprintf("%s, opened again: %v", before, err)
	}
	return fmt.Sprintf("%s, opened again: %s", before, entries(l))
}

func main() {
	signal.Ignore(syscall.SIGXFSZ) // the write returns an error instead
	fmt.Println("room for nothing:", afterFullDisk(0))
	fmt.Println("room for half:", afterFullDisk(4))
}
EOF
go mod init finding
go get github.com/tidwall/wal@v1.2.1
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
