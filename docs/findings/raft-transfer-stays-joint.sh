#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: a leadership transfer right after a change of voters is ignored, and
# leaves the cluster in the joint configuration until its next write.
#
# Node 1 leads an idle cluster. It proposes to replace voter 3 with node 4, and then transfers
# leadership to node 2. No message is lost. A node steps all messages that have arrived before it
# handles its next Ready. Each line of the output is the state 100 election timeouts later.
#
# Guess: Raft leaves the joint configuration automatically, as ConfChangeTransitionAuto promises,
# and node 2 becomes the leader.
# Behavior: Node 2 is told to campaign before it has applied the change, so it declines. Node 1
# drops its own proposal to leave the joint configuration because of the transfer, and tries again
# only when it applies another entry. Until then, a quorum still needs a majority of the old voters.
# Proposing an empty ConfChangeV2 after the transfer has timed out completes the change.
#
#     without a transfer: node 1 leads, voters (1 2 4)
#     with a transfer to node 2: node 1 leads, voters (1 2 4)&&(1 2 3)
#     after the next write: node 1 leads, voters (1 2 4)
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

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type node struct {
	*raft.RawNode
	disk *raft.MemoryStorage
}

var nodes [5]node // by id

func start() {
	one := uint64(1)
	for id := one; id <= 4; id++ {
		disk := raft.NewMemoryStorage()
		must(disk.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
			Index: &one, Term: &one, ConfState: &pb.ConfState{Voters: []uint64{1, 2, 3}, Learners: []uint64{4}},
		}}))
		must(disk.SetHardState(&pb.HardState{Term: &one, Commit: &one}))
		rn, err := raft.NewRawNode(&raft.Config{
			ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: disk, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
			Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
		})
		must(err)
		nodes[id] = node{rn, disk}
	}
	must(nodes[1].Campaign())
	settle()
}

// work handles the Readys of one node, and returns its messages.
func (n node) work() (messages []*pb.Message) {
	for n.HasReady() {
		rd := n.Ready()
		must(n.disk.Append(rd.Entries))
		if !raft.IsEmptyHardState(rd.HardState) {
			must(n.disk.SetHardState(rd.HardState))
		}
		messages = append(messages, rd.Messages...)
		for _, e := range rd.CommittedEntries {
			if e.GetType() == pb.EntryConfChangeV2 {
				change := &pb.ConfChangeV2{}
				must(proto.Unmarshal(e.GetData(), change))
				n.ApplyConfChange(change)
			}
		}
		n.Advance(rd)
	}
	return messages
}

// settle delivers messages until none is left.
func settle() {
	for {
		var network []*pb.Message
		for _, n := range nodes[1:] {
			network = append(network, n.work()...)
		}
		if len(network) == 0 {
			return
		}
		for _, m := range network {
			if err := nodes[m.GetTo()].Step(m); err != raft.ErrStepPeerNotFound { // node 3, once it is removed
				must(err)
			}
		}
	}
}

// show prints the state after 100 election timeouts.
func show(when string) {
	for range 1000 {
		settle()
		for _, id := range []int{1, 2, 4} {
			nodes[id].Tick()
		}
	}
	status := nodes[1].Status()
	fmt.Printf("%s: node %d leads, voters %v\n", when, status.Lead, status.Config.Voters)
}

func replaceVoter() {
	must(nodes[1].ProposeConfChange(&pb.ConfChangeV2{Changes: []*pb.ConfChangeSingle{
		{Type: pb.ConfChangeAddNode.Enum(), NodeId: proto.Uint64(4)},
		{Type: pb.ConfChangeRemoveNode.Enum(), NodeId: proto.Uint64(3)},
	}}))
}

func main() {
	start()
	replaceVoter()
	show("without a transfer")

	start()
	replaceVoter()
	nodes[1].TransferLeader(2)
	show("with a transfer to node 2")
	must(nodes[1].Propose([]byte("x")))
	show("after the next write")
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
