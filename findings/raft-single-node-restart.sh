#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: a single-node cluster serves a stale read after a crash, even with
# ReadOnlySafe.
#
# The node commits and applies x=old and then x=new. It syncs everything that Ready.MustSync
# requires and loses the rest in a crash. It then restarts, is elected, and receives a ReadIndex
# request while its first entry is being written.
#
# Guess: The read waits until the leader has committed an entry in its own term, as it does in a
# three-node cluster.
# Behavior: With a single voter, raft skips that wait and responds with the commit index as of the
# last sync. MustSync is false for a Ready that only advances the commit index, so the read misses
# x=new, which had already been acknowledged.
#
#     before the crash: x=new, committed 4, of which synced 3
#     read after the crash: x=old, confirmed at index 3
#     a moment later: x=new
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

var (
	disk     = raft.NewMemoryStorage()
	unsynced *pb.HardState
	value    string
)

func start() *raft.RawNode {
	n, err := raft.NewRawNode(&raft.Config{
		ID: 1, ElectionTick: 10, HeartbeatTick: 1, Storage: disk, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
		CheckQuorum: true, ReadOnlyOption: raft.ReadOnlySafe,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	must(err)
	return n
}

// step does the work of one Ready. A write without a sync reaches the disk with
// the next sync.
func step(n *raft.RawNode) {
	rd := n.Ready()
	if !raft.IsEmptyHardState(rd.HardState) {
		unsynced = rd.HardState
	}
	if rd.MustSync {
		must(disk.Append(rd.Entries))
		if unsynced != nil {
			must(disk.SetHardState(unsynced))
		}
	}
	for _, e := range rd.CommittedEntries {
		if len(e.GetData()) > 0 {
			value = string(e.GetData())
		}
	}
	for _, r := range rd.ReadStates {
		fmt.Printf("read after the crash: %s, confirmed at index %d\n", value, r.Index)
	}
	n.Advance(rd)
}

func main() {
	must(disk.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1}},
	}}))
	n := start()
	must(n.Campaign())
	for _, x := range []string{"x=old", "x=new"} {
		for n.HasReady() {
			step(n)
		}
		must(n.Propose([]byte(x)))
	}
	for n.HasReady() {
		step(n)
	}
	synced, _, err := disk.InitialState()
	must(err)
	fmt.Printf("before the crash: %s, committed %d, of which synced %d\n", value, n.Status().GetCommit(), synced.GetCommit())

	value, unsynced = "", nil
	n = start()
	must(n.Campaign())
	for n.Status().RaftState != raft.StateLeader {
		step(n)
	}
	n.ReadIndex([]byte("read"))
	for n.HasReady() {
		step(n)
	}
	fmt.Println("a moment later:", value)
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
