#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: with AsyncStorageWrites, a node can become the leader twice in the same
# term, and replicas then apply different commands at the same index.
#
# Three nodes handle their messages as the package documentation describes. The storage writes of
# node 1 are still queued while it campaigns. It loses power, restarts from its durable state, and
# campaigns again while node 2 is briefly unreachable.
#
# Guess: Going by the Raft paper, a node becomes the leader of a term only after it has persisted
# that term to its own disk.
# Behavior: Vote requests are sent before the candidate's term is persisted, and the votes of the
# other two nodes form a quorum without the candidate's own vote. After the restart, the candidate
# requests votes for the same term. Node 3, which voted for it before and has no entry from that
# term, votes for it again. The entries from both periods of leadership have the same index and
# term, so node 2 keeps the wrong entry. Sending MsgVote only after the MsgStorageAppend of the same
# Ready avoids this.
#
#     node 1 leads term 2, and its disk has term 1
#     after the restart, node 1 leads term 2
#     node 1 applies x=second at index 3
#     node 2 applies x=first at index 3
#     node 3 applies x=second at index 3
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

type node struct {
	*raft.RawNode
	disk    *raft.MemoryStorage
	stalled bool // its storage writes do not complete
	applied string
}

var (
	nodes   [4]node // by id
	network []*pb.Message
)

func start(id uint64) {
	n := &nodes[id]
	var err error
	n.RawNode, err = raft.NewRawNode(&raft.Config{
		ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: n.disk, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
		AsyncStorageWrites: true, PreVote: true, CheckQuorum: true,
		Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	must(err)
}

// work handles the messages of one node. Responses of a storage write leave when it is durable.
func (n *node) work() {
	for n.HasReady() {
		for _, m := range n.Ready().Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				if n.stalled {
					continue
				}
				must(n.disk.Append(m.GetEntries()))
				if m.Term != nil {
					must(n.disk.SetHardState(&pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}))
				}
				network = append(network, m.GetResponses()...)
			case raft.LocalApplyThread:
				for _, e := range m.GetEntries() {
					if len(e.GetData()) > 0 {
						n.applied = fmt.Sprintf("%s at index %d", e.GetData(), e.GetIndex())
					}
				}
				network = append(network, m.GetResponses()...)
			default:
				network = append(network, m)
			}
		}
	}
}

// settle delivers messages until none is left, except for those that get lost.
func settle(lost func(*pb.Message) bool) {
	nodes[1].work()
	for len(network) > 0 {
		m := network[0]
		network = network[1:]
		if !lost(m) {
			must(nodes[m.GetTo()].Step(m))
			nodes[m.GetTo()].work()
		}
	}
}

func appendsTo3(m *pb.Message) bool { return m.GetTo() == 3 && m.GetType() == pb.MsgApp }
func allTo2(m *pb.Message) bool     { return m.GetTo() == 2 }
func nothing(*pb.Message) bool      { return false }

func mustLead() uint64 {
	status := nodes[1].Status()
	if status.RaftState != raft.StateLeader {
		log.Fatal("node 1 does not lead")
	}
	return status.GetTerm()
}

func main() {
	one := uint64(1)
	for id := one; id <= 3; id++ {
		disk := raft.NewMemoryStorage()
		must(disk.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
			Index: &one, Term: &one, ConfState: &pb.ConfState{Voters: []uint64{1, 2, 3}},
		}}))
		must(disk.SetHardState(&pb.HardState{Term: &one, Commit: &one}))
		nodes[id].disk = disk
		start(id)
	}

	nodes[1].stalled = true
	must(nodes[1].Campaign())
	settle(appendsTo3)
	must(nodes[1].Propose([]byte("x=first")))
	settle(appendsTo3)
	durable, _, err := nodes[1].disk.InitialState()
	must(err)
	fmt.Printf("node 1 leads term %d, and its disk has term %d\n", mustLead(), durable.GetTerm())

	nodes[1].stalled = false
	start(1)
	must(nodes[1].Campaign())
	settle(allTo2)
	fmt.Printf("after the restart, node 1 leads term %d\n", mustLead())
	must(nodes[1].Propose([]byte("x=second")))
	settle(allTo2)
	for range 3 {
		nodes[1].Tick()
		settle(nothing)
	}
	for id := 1; id <= 3; id++ {
		fmt.Printf("node %d applies %s\n", id, nodes[id].applied)
	}
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
