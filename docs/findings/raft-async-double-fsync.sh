#!/usr/bin/env bash
# go.etcd.io/raft v3.7.0: with AsyncStorageWrites, the documented rule for durability makes
# followers sync twice per write.
#
# One client sends 100 writes to three nodes, one after the other. In virtual time, a round trip
# takes 1 ms and an fsync 10 ms. One fsync covers all storage writes that are waiting for it.
#
# Guess: A write costs each node one fsync, as it does in the usual loop over Ready and Advance.
# Behavior: The comment on AsyncStorageWrites requires durability for each MsgStorageAppend that has
# responses. After a commit, the leader sends an empty append with the new commit index. The
# follower's acknowledgment of it is such a response, so the follower syncs the commit index, and
# the next write waits for that fsync. Deciding by raft.MustSync, like the usual loop, avoids this.
#
#     Ready and Advance: 100 fsyncs on a follower, 11ms per write
#     AsyncStorageWrites, sync if there are responses: 200 fsyncs on a follower, 21ms per write
#     AsyncStorageWrites, sync if raft.MustSync: 100 fsyncs on a follower, 11ms per write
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
	"cmp"
	"fmt"
	"io"
	"log"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

const (
	writes = 100
	oneWay = 500 * time.Microsecond
	fsync  = 10 * time.Millisecond

	usualLoop  = "Ready and Advance"
	documented = "AsyncStorageWrites, sync if there are responses"
	mustSync   = "AsyncStorageWrites, sync if raft.MustSync"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

type event struct {
	due time.Duration
	run func()
}

type cluster struct {
	mode    string
	nodes   [4]*node // by id
	now     time.Duration
	events  []event
	applied int           // writes that the leader has applied
	end     time.Duration // when it applied the last one
}

type node struct {
	*raft.RawNode
	*cluster
	id     uint64
	disk   *raft.MemoryStorage
	queue  []*pb.Message // for the append thread
	busy   bool          // with a write to the disk
	fsyncs int
}

func (c *cluster) after(d time.Duration, run func()) {
	c.events = append(c.events, event{c.now + d, run})
	slices.SortStableFunc(c.events, func(a, b event) int { return cmp.Compare(a.due, b.due) })
}

// settle advances the clock until nothing is left to do.
func (c *cluster) settle() {
	for {
		for _, n := range c.nodes[1:] {
			if c.mode == usualLoop {
				n.workInOrder()
			} else {
				n.workAsynchronously()
			}
		}
		if len(c.events) == 0 {
			return
		}
		e := c.events[0]
		c.now, c.events = e.due, c.events[1:]
		e.run()
	}
}

func (n *node) send(messages ...*pb.Message) {
	for _, m := range messages {
		delay := oneWay
		if m.GetTo() == n.id {
			delay = 0
		}
		n.after(delay, func() { must(n.nodes[m.GetTo()].Step(m)) })
	}
}

// store writes to the log, and reports whether raft.MustSync asks for an fsync.
func (n *node) store(state *pb.HardState, entries []*pb.Entry) bool {
	before, _, err := n.disk.InitialState()
	must(err)
	if raft.IsEmptyHardState(state) {
		state = before
	}
	must(n.disk.Append(entries))
	must(n.disk.SetHardState(state))
	return raft.MustSync(state, before, len(entries))
}

func (n *node) finishWrite(sync bool, then func()) {
	var takes time.Duration
	if sync {
		takes = fsync
		n.fsyncs++
	}
	n.busy = true
	n.after(takes, func() { n.busy = false; then() })
}

// apply responds to the client, which then sends its next write.
func (n *node) apply(entries []*pb.Entry) {
	for _, e := range entries {
		if n.id == 1 && len(e.GetData()) > 0 {
			n.applied, n.end = n.applied+1, n.now
			if n.applied < writes {
				n.after(0, func() { must(n.Propose([]byte("x"))) })
			}
		}
	}
}

func (n *node) workInOrder() {
	if n.busy || !n.HasReady() {
		return
	}
	rd := n.Ready()
	if n.BasicStatus().RaftState == raft.StateLeader { // it may send while it syncs
		n.send(rd.Messages...)
		rd.Messages = nil
	}
	n.store(rd.HardState, rd.Entries)
	n.finishWrite(rd.MustSync, func() {
		n.send(rd.Messages...)
		n.apply(rd.CommittedEntries)
		n.Advance(rd)
	})
}

func (n *node) workAsynchronously() {
	for n.HasReady() {
		for _, m := range n.Ready().Messages {
			switch m.GetTo() {
			case raft.LocalAppendThread:
				n.queue = append(n.queue, m)
			case raft.LocalApplyThread:
				n.apply(m.GetEntries())
				n.send(m.GetResponses()...)
			default:
				n.send(m)
			}
		}
	}
	if n.busy || len(n.queue) == 0 {
		return
	}
	var responses []*pb.Message
	sync := false
	for _, m := range n.queue {
		sync = n.store(&pb.HardState{Term: m.Term, Vote: m.Vote, Commit: m.Commit}, m.GetEntries()) || sync
		responses = append(responses, m.GetResponses()...)
	}
	if n.mode == documented {
		sync = len(responses) > 0
	}
	n.queue = nil
	n.finishWrite(sync, func() { n.send(responses...) })
}

func main() {
	for _, mode := range []string{usualLoop, documented, mustSync} {
		c, one := &cluster{mode: mode}, uint64(1)
		for id := one; id <= 3; id++ {
			disk := raft.NewMemoryStorage()
			must(disk.ApplySnapshot(&pb.Snapshot{Metadata: &pb.SnapshotMetadata{
				Index: &one, Term: &one, ConfState: &pb.ConfState{Voters: []uint64{1, 2, 3}},
			}}))
			must(disk.SetHardState(&pb.HardState{Term: &one, Commit: &one}))
			rn, err := raft.NewRawNode(&raft.Config{
				ID: id, ElectionTick: 10, HeartbeatTick: 1, Storage: disk, MaxSizePerMsg: 1 << 20, MaxInflightMsgs: 256,
				AsyncStorageWrites: mode != usualLoop, Logger: &raft.DefaultLogger{Logger: log.New(io.Discard, "", 0)},
			})
			must(err)
			c.nodes[id] = &node{RawNode: rn, cluster: c, id: id, disk: disk}
		}
		must(c.nodes[1].Campaign())
		c.settle()

		start, before := c.now, c.nodes[2].fsyncs
		must(c.nodes[1].Propose([]byte("x")))
		c.settle()
		fmt.Printf("%s: %d fsyncs on a follower, %v per write\n",
			mode, c.nodes[2].fsyncs-before, ((c.end - start) / writes).Round(time.Millisecond))
	}
}
EOF
go mod init finding
go get go.etcd.io/raft/v3@v3.7.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
