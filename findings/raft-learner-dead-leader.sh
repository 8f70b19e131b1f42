#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: a learner never notices that its leader is gone.
#
# A learner and a voter receive one heartbeat from leader 1, and then nothing for 100 election
# timeouts.
#
# Guess: Both nodes forget the leader after an election timeout, at least with CheckQuorum, and the
# learner waits for a new leader without campaigning.
# Behavior: Only a node that is allowed to campaign has an election timeout. The learner reports the
# failed node as the leader forever, including to clients that ask it for the leader, and forwards
# proposals to that node without an error. RawNode.ForgetLeader stops this, but the application has
# to track how long the leader has been silent.
#
#     voter: leader 0, proposal: raft proposal dropped
#     learner: leader 1, proposal: <nil>
#     learner after ForgetLeader: leader 0, proposal: raft proposal dropped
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

// forsaken returns node 2 of a cluster, long after it heard leader 1.
func forsaken(members *pb.ConfState) *raft.RawNode {
	store := raft.NewMemoryStorage()
	must(store.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
		Index: new(uint64(1)), Term: new(uint64(1)), ConfState: members,
	}}))
	n, err := raft.NewRawNode(&raft.Config{
		ID: 2, ElectionTick: 10, HeartbeatTick: 1, Storage: store, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 16,
		CheckQuorum: true, PreVote: true, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
	})
	must(err)
	must(n.Step(&pb.Message{
		Type: pb.MsgHeartbeat.Enum(), From: new(uint64(1)), To: new(uint64(2)), Term: new(uint64(1)),
	}))
	for range 100 * 10 {
		n.Tick()
	}
	return n
}

func show(name string, n *raft.RawNode) {
	fmt.Printf("%s: leader %d, proposal: %v\n", name, n.Status().Lead, n.Propose([]byte("x")))
}

func main() {
	show("voter", forsaken(&pb.ConfState{Voters: []uint64{1, 2, 3}}))
	learner := forsaken(&pb.ConfState{Voters: []uint64{1, 3}, Learners: []uint64{2}})
	show("learner", learner)
	must(learner.ForgetLeader())
	show("learner after ForgetLeader", learner)
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
