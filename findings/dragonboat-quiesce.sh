#!/usr/bin/env bash
# dragonboat v4: with Quiesce, an idle shard whose leader fails accepts no writes until a read
# arrives.
#
# A shard has three replicas, elections take one second, and Quiesce suppresses heartbeats while the
# shard is not in use. The shard is idle for 20 s, and then the leader's machine goes down. A client
# writes through the other two replicas alternately, allowing one second for each attempt.
#
# Guess: The first write wakes the two replicas, they elect a leader, and a later write succeeds.
# Behavior: No write succeeds. A replica forwards a write to its last known leader and remains
# quiescent, because only reads and messages from other replicas wake it, and none are sent. A
# single read ends the outage.
#
#     without Quiesce: writes succeed again
#     with Quiesce: 20 writes in 20 s fail
#     with Quiesce, after one read: writes succeed again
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
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"time"

	"github.com/lni/dragonboat/v4"
	"github.com/lni/dragonboat/v4/config"
	"github.com/lni/dragonboat/v4/logger"
	"github.com/lni/dragonboat/v4/statemachine"
)

const (
	shard = 1
	tick  = 50 * time.Millisecond
)

// counter counts writes.
type counter struct{ n uint64 }

func (c *counter) Update(statemachine.Entry) (statemachine.Result, error) {
	c.n++
	return statemachine.Result{Value: c.n}, nil
}
func (c *counter) Lookup(any) (any, error) { return c.n, nil }
func (c *counter) Close() error            { return nil }
func (c *counter) SaveSnapshot(w io.Writer, _ statemachine.ISnapshotFileCollection, _ <-chan struct{}) error {
	_, err := fmt.Fprint(w, c.n)
	return err
}
func (c *counter) RecoverFromSnapshot(r io.Reader, _ []statemachine.SnapshotFile, _ <-chan struct{}) error {
	_, err := fmt.Fscan(r, &c.n)
	return err
}

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// start starts three replicas on free ports.
func start(dir string, quiesce bool) map[uint64]*dragonboat.NodeHost {
	members, hosts := map[uint64]string{}, map[uint64]*dragonboat.NodeHost{}
	for id := uint64(1); id <= 3; id++ {
		free, err := net.Listen("tcp", "127.0.0.1:0")
		must(err)
		members[id] = free.Addr().String()
		must(free.Close())
	}
	for id, address := range members {
		host, err := dragonboat.NewNodeHost(config.NodeHostConfig{
			NodeHostDir: fmt.Sprintf("%s/%d", dir, id), RTTMillisecond: uint64(tick.Milliseconds()), RaftAddress: address,
		})
		must(err)
		hosts[id] = host
		must(host.StartReplica(members, false,
			func(uint64, uint64) statemachine.IStateMachine { return &counter{} },
			config.Config{ReplicaID: id, ShardID: shard, ElectionRTT: 20, HeartbeatRTT: 2, Quiesce: quiesce}))
	}
	return hosts
}

// write tries to write through all hosts in turn, for a second each, and says how that went.
func write(hosts map[uint64]*dragonboat.NodeHost, tries int) string {
	for n := 0; n < tries; {
		for _, host := range hosts {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, err := host.SyncPropose(ctx, host.GetNoOPSession(shard), nil)
			if err != nil {
				<-ctx.Done() // an error may come early
			}
			cancel()
			if err == nil {
				return "writes succeed again"
			}
			n++
		}
	}
	return fmt.Sprintf("%d writes in %d s fail", tries, tries)
}


func run(dir, situation string, quiesce bool) {
	hosts := start(dir, quiesce)
	write(hosts, 60)
	time.Sleep(400 * tick) // a shard rests after 200
	leader, _, _, err := hosts[1].GetLeaderID(shard)
	must(err)
	hosts[leader].Close()
	delete(hosts, leader)
	fmt.Printf("%s: %s\n", situation, write(hosts, 20))
	if quiesce {
		for _, host := range hosts {
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			_, _ = host.SyncRead(ctx, shard, nil) // may come before the election
			cancel()
			break
		}
		fmt.Printf("%s, after one read: %s\n", situation, write(hosts, 20))
	}
	for _, host := range hosts {
		host.Close()
	}
}

func main() {
	for _, name := range []string{"raft", "rsm", "transport", "dragonboat", "logdb", "raftpb", "config"} {
		logger.GetLogger(name).SetLevel(logger.CRITICAL)
	}
	run("a", "without Quiesce", false)
	run("b", "with Quiesce", true)
}
EOF
go mod init finding
go get github.com/lni/dragonboat/v4@v4.0.0-20221229082114-168790480b9e
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
