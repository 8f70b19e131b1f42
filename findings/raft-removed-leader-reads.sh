#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: a removed leader serves stale reads, even with ReadOnlySafe.
#
# Node 1 is the leader of nodes 1 and 2. It is removed from the configuration and transfers
# leadership to node 2. Every message is delivered. Node 2 commits a write, and node 1 receives a
# ReadIndex request.
#
# Guess: Node 1 either rejects the read, as it rejects proposals, or checks with node 2 first,
# because ReadOnlySafe, the default, promises linearizable reads by consulting a quorum.
# Behavior: Only one voter remains, and raft assumes that this voter is the leader itself. Node 1
# confirms the read on its own, at an index that precedes the write. It continues to do so until it
# receives a message from the new term.
#
#     node 1: StateLeader of term 1, voters=(2), x=old
#     node 2: StateLeader of term 2, voters=(2), x=new
#     node 1 is asked to write: raft proposal dropped
#     node 1 is asked to read: confirmed at index 4, while 6 is committed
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

type node struct {
	*raft.RawNode
	log   *raft.MemoryStorage
	value string
	reads []raft.ReadState
}

var (
	nodes  = map[uint64]*node{}
	remove = &pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{
		{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: new(uint64(1))},
	}}
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// settle delivers messages and applies entries until no node has more to do.
func settle() {
	for busy := true; busy; {
		busy = false
		for _, n := range nodes {
			if !n.HasReady() {
				continue
			}
			busy = true
			rd := n.Ready()
			must(n.log.Append(rd.Entries))
			n.reads = append(n.reads, rd.ReadStates...)
			for _, e := range rd.CommittedEntries {
				if e.GetType() == pb.EntryConfChangeV2 {
					n.ApplyConfChange(remove)
				} else if len(e.GetData()) > 0 {
					n.value = string(e.GetData())
				}
			}
			for _, m := range rd.Messages {
				must(nodes[m.GetTo()].Step(m))
			}
			n.Advance(rd)
		}
	}
}

func main() {
	for id := uint64(1); id <= 2; id++ {
		store := raft.NewMemoryStorage()
		must(store.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
			Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1, 2}},
		}}))
		n, err := raft.NewRawNode(&raft.Config{
			ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: store, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
			CheckQuorum: true, PreVote: true, ReadOnlyOption: raft.ReadOnlySafe,
			Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		})
		must(err)
		nodes[id] = &node{RawNode: n, log: store}
	}
	must(nodes[1].Campaign())
	settle()
	must(nodes[1].Propose([]byte("x=old")))
	settle()
	must(nodes[1].ProposeConfChange(remove))
	settle()
	nodes[1].TransferLeader(2)
	settle()
	must(nodes[2].Propose([]byte("x=new")))
	settle()
	for id := uint64(1); id <= 2; id++ {
		s := nodes[id].Status()
		fmt.Printf("node %d: %v of term %d, %v, %s\n", id, s.RaftState, s.GetTerm(), s.Config, nodes[id].value)
	}
	fmt.Println("node 1 is asked to write:", nodes[1].Propose([]byte("x=newer")))
	nodes[1].ReadIndex([]byte("read"))
	settle()
	for _, r := range nodes[1].reads {
		fmt.Printf("node 1 is asked to read: confirmed at index %d, while %d is committed\n",
			r.Index, nodes[2].Status().GetCommit())
	}
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
