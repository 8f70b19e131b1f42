#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: batching entries into one MsgProp can delay most of them by a round trip.
#
# A leader whose follower is up to date proposes eight entries, of which one fits into MaxSizePerMsg.
# MaxInflightMsgs is 16. The script counts the entries that leave before the follower responds.
#
# Guess: Flow control has room for eight appends, so all leave at once, however they were proposed.
# Behavior: raft sends one append for each MsgProp. The rest wait for the next response or proposal.
# To avoid that, step one MsgProp for each append.
#
#     1 per MsgProp: 8 of 8 entries sent
#     4 per MsgProp: 2 of 8 entries sent
#     8 per MsgProp: 1 of 8 entries sent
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
)

const limit = 1024

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// sentAtOnce proposes eight entries in batches, and returns how many of them are sent.
func sentAtOnce(batch int) int {
	store := raft.NewMemoryStorage()
	must(store.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1, 2}},
	}}))
	n, err := raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: store, MaxSizePerMsg: limit, MaxInflightMsgs: 16,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	must(err)
	sent := 0
	work := func() {
		for n.HasReady() {
			rd := n.Ready()
			must(store.Append(rd.Entries))
			for _, m := range rd.Messages {
				sent += len(m.Entries)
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
	answer(pb.MsgAppResp, 2) // the follower has the leader's first entry
	sent = 0
	for range 8 / batch {
		m := &pb.Message{Type: pb.MsgProp.Enum(), From: new(uint64(1))}
		for range batch {
			m.Entries = append(m.Entries, &pb.Entry{Data: make([]byte, 1000)})
		}
		must(n.Step(m))
	}
	work()
	return sent
}

func main() {
	for _, batch := range []int{1, 4, 8} {
		fmt.Printf("%d per MsgProp: %d of 8 entries sent\n", batch, sentAtOnce(batch))
	}
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
