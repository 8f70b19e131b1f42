#!/usr/bin/env bash
# hashicorp/raft v1.7.3: VerifyLeader confirms a leader that has already been replaced.
#
# In a cluster of three voters, node 1 transfers leadership to node 2 and is partitioned from both
# other voters. Node 2 commits x=new. Node 1 verifies that it is still the leader, in order to serve
# a read from its own store.
#
# Guess: The check contacts a majority of the voters, gets no response, and fails.
# Behavior: The check waits for enough responses to form a majority, but it does not consider who
# sent them or when. A response from a nonvoter counts, and so does the response to a heartbeat that
# node 3 received before it voted for node 2. Reads are stale, which is exactly what VerifyLeader
# exists to prevent.
#
#     no answers: leadership lost while committing log
#     a nonvoter answers: confirmed, x=old
#     node 3 has answered an earlier heartbeat: confirmed, x=old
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
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const timeout = 5 * time.Second

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// store is a state machine with one value.
type store struct{ atomic.Value }

func (s *store) Apply(l *raft.Log) any               { s.Store(string(l.Data)); return nil }
func (s *store) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (s *store) Restore(io.ReadCloser) error         { return nil }

// network is that of node 1. It can delay the answers of node 3 to heartbeats.
type network struct {
	*raft.InmemTransport
	slow             atomic.Bool
	waiting, deliver chan struct{}
}

func (n *network) AppendEntries(id raft.ServerID, to raft.ServerAddress, m *raft.AppendEntriesRequest, answer *raft.AppendEntriesResponse) error {
	err := n.InmemTransport.AppendEntries(id, to, m, answer)
	if id == "3" && err == nil && n.slow.Load() {
		n.waiting <- struct{}{}
		<-n.deliver
	}
	return err
}

// TimeoutNow hands leadership over with the last message that gets through.
func (n *network) TimeoutNow(_ raft.ServerID, to raft.ServerAddress, _ *raft.TimeoutNowRequest, _ *raft.TimeoutNowResponse) error {
	n.Disconnect("2")
	n.Disconnect("3")
	return campaign(to)
}

var transports map[raft.ServerAddress]*raft.InmemTransport

// campaign makes a node a candidate at once.
func campaign(node raft.ServerAddress) error {
	_, t := raft.NewInmemTransport("")
	t.Connect(node, transports[node])
	header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}
	return t.TimeoutNow("", node, &raft.TimeoutNowRequest{RPCHeader: header}, &raft.TimeoutNowResponse{})
}

func verify(situation string, members int, slow bool) {
	transports = map[raft.ServerAddress]*raft.InmemTransport{}
	var servers []raft.Server
	for i := range members {
		id := strconv.Itoa(i + 1)
		s := raft.Server{ID: raft.ServerID(id), Address: raft.ServerAddress(id)}
		if i == 3 {
			s.Suffrage = raft.Nonvoter
		}
		servers = append(servers, s)
		_, transports[s.Address] = raft.NewInmemTransportWithTimeout(s.Address, timeout)
	}
	first := &network{InmemTransport: transports["1"], waiting: make(chan struct{}, 1), deliver: make(chan struct{})}
	var nodes []*raft.Raft
	var stores []*store
	for _, s := range servers {
		for address, t := range transports {
			if address != s.Address {
				transports[s.Address].Connect(address, t)
			}
		}
		c := raft.DefaultConfig()
		c.LocalID, c.LogOutput = s.ID, io.Discard
		c.HeartbeatTimeout, c.ElectionTimeout, c.LeaderLeaseTimeout = timeout, timeout, timeout
		var t raft.Transport = first
		if s.ID != "1" {
			t = transports[s.Address]
		}
		disk, values := raft.NewInmemStore(), &store{}
		n, err := raft.NewRaft(c, values, disk, disk, raft.NewInmemSnapshotStore(), t)
		must(err)
		if s.Suffrage == raft.Voter {
			must(n.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
		}
		nodes, stores = append(nodes, n), append(stores, values)
	}
	write := func(n *raft.Raft, value string) {
		for n.State() != raft.Leader {
			time.Sleep(time.Millisecond)
		}
		must(n.Apply([]byte(value), 0).Error())
	}

	must(campaign("1"))
	write(nodes[0], "x=old")
	if slow {
		first.slow.Store(true)
		<-first.waiting
	}
	for _, voter := range []raft.ServerAddress{"2", "3"} {
		transports[voter].Disconnect("1")
		transports[voter].Disconnect("4")
	}
	nodes[0].LeadershipTransferToServer("2", "2")
	write(nodes[1], "x=new")

	check := nodes[0].VerifyLeader()
	time.Sleep(timeout / 10) // node 1 begins the check
	close(first.deliver)
	if err := check.Error(); err != nil {
		fmt.Printf("%s: %v\n", situation, err)
	} else {
		fmt.Printf("%s: confirmed, %v\n", situation, stores[0].Load())
	}
}

func main() {
	verify("no answers", 3, false)
	verify("a nonvoter answers", 4, false)
	verify("node 3 has answered an earlier heartbeat", 3, true)
}
EOF
go mod init finding
go get github.com/hashicorp/raft@v1.7.3
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
