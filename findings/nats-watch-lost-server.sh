#!/usr/bin/env bash
# nats-server v2.15.3, nats.go v1.56.0: a watcher receives no updates for 20 s when one of three
# servers stops.
#
# Three servers host a bucket with three replicas. A client watches a key. A server other than the
# one that the client is connected to stops, and the client writes a new value.
#
# Guess: The cluster tolerates the loss of one server, so the watcher sees the new value as soon as
# it is written, within a second at most.
# Behavior: The client stays connected and can write and read the value immediately, but its watcher
# sees the value 20 s later. The consumer behind a watcher has one replica, regardless of how many
# the bucket has. The client learns that the consumer is gone only from missed heartbeats. If a key
# toggles a feature or names the leader, poll it about once per second. The times below are rounded
# to 10 s.
#
#     written and read after 0s, seen by the watcher after 20s, 0 reconnects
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
	"log"
	"net"
	"net/url"
	"strconv"
	"time"

	"github.com/nats-io/nats-server/v2/server"
	"github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"
)

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// start starts three servers on free ports.
func start() map[string]*server.Server {
	var routes []*url.URL
	for range 3 {
		free, err := net.Listen("tcp", "127.0.0.1:0")
		must(err)
		routes = append(routes, &url.URL{Scheme: "nats", Host: free.Addr().String()})
		must(free.Close())
	}
	servers := map[string]*server.Server{}
	for i, name := range []string{"a", "b", "c"} {
		port, err := strconv.Atoi(routes[i].Port())
		must(err)
		s, err := server.NewServer(&server.Options{
			ServerName: name, Host: "127.0.0.1", Port: -1, JetStream: true, StoreDir: name, NoSigs: true,
			Cluster: server.ClusterOpts{Name: "three", Host: "127.0.0.1", Port: port}, Routes: routes,
		})
		must(err)
		servers[name] = s
		s.Start()
	}
	for _, s := range servers {
		if !s.ReadyForConnections(30 * time.Second) {
			log.Fatal("a server isn't ready")
		}
	}
	return servers
}

func main() {
	ctx := context.Background()
	servers := start()
	client, err := nats.Connect(servers["a"].ClientURL())
	must(err)
	js, err := jetstream.New(client)
	must(err)
	var bucket jetstream.KeyValue
	for bucket == nil { // until the servers have found each other
		if bucket, err = js.CreateKeyValue(ctx, jetstream.KeyValueConfig{Bucket: "config", Replicas: 3}); err != nil {
			time.Sleep(100 * time.Millisecond)
		}
	}
	_, err = bucket.Put(ctx, "mode", []byte("old"))
	must(err)
	stream, err := js.Stream(ctx, "KV_config")
	must(err)

	// The servers place the consumer. Watch until it is on another server than the client's.
	var watcher jetstream.KeyWatcher
	place := "a"
	for place == "a" {
		if watcher != nil {
			must(watcher.Stop())
		}
		watcher, err = bucket.Watch(ctx, "mode")
		must(err)
		for c := range stream.ListConsumers(ctx).Info() {
			place = c.Cluster.Leader
		}
	}
	servers[place].Shutdown()
	servers[place].WaitForShutdown()

	stopped := time.Now()
	since := func() time.Duration { return time.Since(stopped).Round(10 * time.Second) }
	for {
		short, cancel := context.WithTimeout(ctx, time.Second)
		_, err = bucket.Put(short, "mode", []byte("new"))
		cancel()
		if err == nil {
			break
		}
	}
	_, err = bucket.Get(ctx, "mode")
	must(err)
	fmt.Printf("written and read after %v, ", since())
	for update := range watcher.Updates() {
		if update != nil && string(update.Value()) == "new" {
			break
		}
	}
	fmt.Printf("seen by the watcher after %v, %d reconnects\n", since(), client.Stats().Reconnects)
	for _, s := range servers {
		s.Shutdown()
	}
}
EOF
go mod init finding
go get github.com/nats-io/nats.go@v1.56.0 github.com/nats-io/nats-server/v2@v2.15.3
got=$(go run -trimpath .)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
