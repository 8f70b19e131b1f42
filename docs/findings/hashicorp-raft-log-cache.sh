#!/usr/bin/env bash
# hashicorp/raft v1.7.3: with a LogCache, reusing a command's buffer after Apply has completed makes
# a follower apply other commands than the leader.
#
# The leader applies three commands from one buffer, and waits for each future before it overwrites
# the buffer. The third node is connected only afterward. The log is in raft-boltdb v2.3.0.
#
# Guess: Once a command is committed and applied, its buffer belongs to the caller again. A cache in
# front of the log changes only the speed.
# Behavior: Neither Apply nor LogCache copies the command, and the leader replicates from the cache.
# A follower that is behind receives what the buffer holds by then. Nothing reports an error, and
# neither's documentation mentions this. Passing a new slice to each Apply avoids it.
#
#     without a LogCache: the leader applies a=1 b=2 c=3 and node 3 a=1 b=2 c=3
#     with a LogCache: the leader applies a=1 b=2 c=3 and node 3 c=3 c=3 c=3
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
	"time"

	"github.com/hashicorp/raft"
	boltdb "github.com/hashicorp/raft-boltdb/v2"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// applied is a state machine that reports its commands.
type applied chan string

func (a applied) Apply(l *raft.Log) any               { a <- string(l.Data); return nil }
func (a applied) Snapshot() (raft.FSMSnapshot, error) { return nil, raft.ErrNothingNewToSnapshot }
func (a applied) Restore(io.ReadCloser) error         { return nil }

func run(name string, cached bool) {
	var (
		servers    []raft.Server
		transports []*raft.InmemTransport
		nodes      []*raft.Raft
		machines   []applied
	)
	for _, id := range []string{"1", "2", "3"} {
		address, t := raft.NewInmemTransportWithTimeout(raft.ServerAddress(id), time.Minute)
		servers, transports = append(servers, raft.Server{ID: raft.ServerID(id), Address: address}), append(transports, t)
	}
	transports[0].Connect("2", transports[1])
	for i, s := range servers {
		c := raft.DefaultConfig()
		c.LocalID, c.LogOutput, c.LeaderLeaseTimeout = s.ID, io.Discard, c.HeartbeatTimeout
		if i > 0 { // only node 1 campaigns
			c.HeartbeatTimeout, c.ElectionTimeout = time.Hour, time.Hour
		}
		disk, err := boltdb.New(boltdb.Options{Path: fmt.Sprintf("%s-%t.db", s.ID, cached), NoSync: true})
		must(err)
		var logs raft.LogStore = disk
		if cached {
			logs, err = raft.NewLogCache(512, disk)
			must(err)
		}
		machine := make(applied, 3)
		n, err := raft.NewRaft(c, machine, logs, disk, raft.NewInmemSnapshotStore(), transports[i])
		must(err)
		must(n.BootstrapCluster(raft.Configuration{Servers: servers}).Error())
		nodes, machines = append(nodes, n), append(machines, machine)
	}
	<-nodes[0].LeaderCh()

	buffer := make([]byte, 3)
	for _, command := range []string{"a=1", "b=2", "c=3"} {
		copy(buffer, command)
		must(nodes[0].Apply(buffer, 0).Error())
	}
	transports[0].Connect("3", transports[2])
	first, third := machines[0], machines[2]
	fmt.Println(name+": the leader applies", <-first, <-first, <-first, "and node 3", <-third, <-third, <-third)
}

func main() {
	run("without a LogCache", false)
	run("with a LogCache", true)
}
EOF
go mod init finding
go get github.com/hashicorp/raft@v1.7.3 github.com/hashicorp/raft-boltdb/v2@v2.3.0
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
