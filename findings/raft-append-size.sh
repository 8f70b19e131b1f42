#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: append messages can be a fifth larger than MaxSizePerMsg.
#
# A leader with a MaxSizePerMsg of 1 MiB sends 200,000 small entries to a follower that does not
# have them.
#
# Guess: The limit applies to the whole message, as documented, give or take a header. A gRPC limit
# of MaxSizePerMsg plus a few KiB therefore admits every message.
# Behavior: raft sums the sizes of the entries without the two or three bytes of framing that each
# entry has in the message. The smaller the entries are, the larger the message is. A receiver that
# rejects the message is sent the same one again, forever.
#
#     entries of 1 B: messages of 1285270 bytes, 22 % above the limit
#     entries of 16 B: messages of 1137336 bytes, 8 % above the limit
#     entries of 256 B: messages of 1060413 bytes, 1 % above the limit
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
	"io"
	"log"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

const limit = 1 << 20

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// largest returns the size of the largest message to a follower that lacks
// 200,000 entries with that many bytes of data.
func largest(data int) int {
	store := raft.NewMemoryStorage()
	must(store.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1, 2}},
	}}))
	n, err := raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: store, MaxSizePerMsg: limit, MaxInflightMsgs: 16,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	must(err)
	size := 0
	work := func() {
		for n.HasReady() {
			rd := n.Ready()
			must(store.Append(rd.Entries))
			for _, m := range rd.Messages {
				size = max(size, proto.Size(m))
			}
			n.Advance(rd)
		}
	}
	answer := func(kind pb.MessageType, index uint64) {
		must(n.Step(&pb.Message{
			Type: kind.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(n.Status().GetTerm()), Index: new(index),
		}))
		work()
	}
	must(n.Campaign())
	work()
	answer(pb.MsgVoteResp, 0)
	for range 200_000 {
		must(n.Propose(make([]byte, data)))
	}
	work()
	answer(pb.MsgAppResp, 2) // the follower has the leader's first entry
	return size
}

func main() {
	for _, data := range []int{1, 16, 256} {
		size := largest(data)
		fmt.Printf("entries of %d B: messages of %d bytes, %d %% above the limit\n",
			data, size, (size-limit)*100/limit)
	}
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
