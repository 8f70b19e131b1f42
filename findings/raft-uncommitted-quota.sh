#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: MaxUncommittedEntriesSize also limits entries that are already committed.
#
# A single-node cluster has a quota of 1000 bytes. It commits a proposal of 900 bytes, which the
# store has not yet applied, and then receives another proposal.
#
# Guess: raft accepts the proposal. The quota is documented as applying to uncommitted entries, and
# there are none.
# Behavior: raft drops the proposal. Bytes count toward the quota until they are applied, so a slow
# store, rather than a slow quorum, causes a healthy leader to drop proposals.
#
#     last index 3, committed 3, applied 2: raft proposal dropped
#     last index 3, committed 3, applied 3: taken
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

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	store := raft.NewMemoryStorage()
	must(store.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1}},
	}}))
	n, err := raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: store, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
		MaxUncommittedEntriesSize: 1000, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	must(err)
	// step writes the new entries and applies the committed ones.
	step := func() {
		rd := n.Ready()
		must(store.Append(rd.Entries))
		n.Advance(rd)
	}
	propose := func() {
		last, err := store.LastIndex()
		must(err)
		s, answer := n.Status(), "taken"
		if err := n.Propose(make([]byte, 900)); err != nil {
			answer = err.Error()
		}
		fmt.Printf("last index %d, committed %d, applied %d: %s\n", last, s.GetCommit(), s.Applied, answer)
	}
	must(n.Campaign())
	for n.HasReady() {
		step()
	}
	must(n.Propose(make([]byte, 900)))
	step() // writes the entry, which commits it
	propose()
	step() // applies it
	propose()
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
