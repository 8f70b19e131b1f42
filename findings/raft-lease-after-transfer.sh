#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: after a leadership transfer, ReadOnlyLeaseBased serves stale reads.
#
# Node 1 is the leader of three nodes and transfers leadership to node 2. Node 2 is elected with the
# vote of node 3 and commits a write while its messages to node 1 are still in flight. No clock
# advances: there is not a single tick.
#
# Guess: Node 1 gives up its lease when it transfers leadership. The documentation names clock drift
# as the only risk of leases, and MsgForgetLeader is ignored when leases are in use in order to keep
# them safe.
# Behavior: The transfer makes the voters break the promise that the lease relies on, and the old
# leader continues to serve reads on its own. It does reject proposals.
#
#     node 1: StateLeader of term 1, x=old
#     node 2: StateLeader of term 2, x=new
#     node 1 is asked to write: raft proposal dropped
#     node 1 is asked to read: confirmed at index 3, while 5 is committed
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

var nodes = map[uint64]*node{}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// settle delivers messages and applies entries until no node has more to do.
// Messages from node 2 to node 1 are held back once node 1 hands over.
func settle(handover bool) {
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
				if len(e.GetData()) > 0 {
					n.value = string(e.GetData())
				}
			}
			for _, m := range rd.Messages {
				if !handover || m.GetFrom() != 2 || m.GetTo() != 1 {
					must(nodes[m.GetTo()].Step(m))
				}
			}
			n.Advance(rd)
		}
	}
}

func main() {
	for id := uint64(1); id <= 3; id++ {
		store := raft.NewMemoryStorage()
		must(store.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
			Index: new(uint64(1)), Term: new(uint64(1)), ConfState: &pb.ConfState{Voters: []uint64{1, 2, 3}},
		}}))
		n, err := raft.NewRawNode(&raft.Config{
			ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: store, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
			CheckQuorum: true, PreVote: true, ReadOnlyOption: raft.ReadOnlyLeaseBased,
			Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		})
		must(err)
		nodes[id] = &node{RawNode: n, log: store}
	}
	must(nodes[1].Campaign())
	settle(false)
	must(nodes[1].Propose([]byte("x=old")))
	settle(false)
	nodes[1].TransferLeader(2)
	settle(true)
	must(nodes[2].Propose([]byte("x=new")))
	settle(true)
	for id := uint64(1); id <= 2; id++ {
		s := nodes[id].Status()
		fmt.Printf("node %d: %v of term %d, %s\n", id, s.RaftState, s.GetTerm(), nodes[id].value)
	}
	fmt.Println("node 1 is asked to write:", nodes[1].Propose([]byte("x=newer")))
	nodes[1].ReadIndex([]byte("read"))
	settle(true)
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
