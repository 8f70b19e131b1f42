#!/usr/bin/env bash
# etcd client v3.7.4 with gRPC v1.86.0: a healthy service becomes unreachable after etcd has
# recovered.
#
# A service registers itself in etcd 3.4.16 through endpoints.Manager, with a lease of 5 s and
# KeepAlive. A client discovers it through naming/resolver and calls it continuously. Then etcd
# stops and restarts with its data intact.
#
# Guess: The client uses the known address until etcd is back, and then KeepAlive, which keeps a
# lease "alive forever", resumes. No call ever fails.
# Behavior: If the lease has not been renewed for 5 s, KeepAlive closes its channel and never
# retries, even though no lease can expire while etcd is down. This goes unnoticed until etcd is
# back. etcd then resets each lease to its full TTL and deletes the address when that TTL expires,
# and the resolver removes the address from the client's working connection. The service's outage
# therefore begins after etcd's outage is over, and it does not end. Wait for the channel to close,
# and then register again.
#
#     etcd away for 1 s: calls work, 20 s later: calls work
#     etcd away for 8 s: calls work, 20 s later: name resolver error: produced zero addresses
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'kill "$(cat "$dir/pid" 2>/dev/null)" 2>/dev/null || true; rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"strconv"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/naming/endpoints"
	"go.etcd.io/etcd/client/v3/naming/resolver"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

var ctx = context.Background()

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func startEtcd() *exec.Cmd {
	os.Remove("client:1")
	os.Remove("peer:1")
	etcd := exec.Command("etcd/bin/etcd",
		"--listen-client-urls", "unix://client:1", "--advertise-client-urls", "unix://client:1",
		"--listen-peer-urls", "unix://peer:1", "--initial-advertise-peer-urls", "unix://peer:1",
		"--initial-cluster", "default=unix://peer:1")
	must(etcd.Start())
	must(os.WriteFile("pid", []byte(strconv.Itoa(etcd.Process.Pid)), 0o600))
	return etcd
}

func stop(etcd *exec.Cmd) {
	must(etcd.Process.Kill())
	etcd.Wait()
}

// register makes a service known under a name.
func register(client *clientv3.Client, name string) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(err)
	server := grpc.NewServer()
	grpc_health_v1.RegisterHealthServer(server, health.NewServer())
	go server.Serve(listener)

	lease, err := client.Grant(ctx, 5)
	must(err)
	renewed, err := client.KeepAlive(ctx, lease.ID)
	must(err)
	go func() {
		for range renewed {
		}
	}()
	manager, err := endpoints.NewManager(client, name)
	must(err)
	endpoint := endpoints.Endpoint{Addr: listener.Addr().String()}
	must(manager.AddEndpoint(ctx, name+"/1", endpoint, clientv3.WithLease(lease.ID)))
}

// callFor calls the service again and again, and returns how the last call ended.
func callFor(conn *grpc.ClientConn, length time.Duration) string {
	result := ""
	for end := time.Now().Add(length); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		_, err := grpc_health_v1.NewHealthClient(conn).Check(ctx, &grpc_health_v1.HealthCheckRequest{})
		result = "calls work"
		if err != nil {
			result = status.Convert(err).Message()
		}
	}
	return result
}

func main() {
	for _, outage := range []time.Duration{time.Second, 8 * time.Second} {
		must(os.RemoveAll("default.etcd"))
		etcd := startEtcd()
		client, err := clientv3.New(clientv3.Config{Endpoints: []string{"unix:client:1"}})
		must(err)
		register(client, "users")
		builder, err := resolver.NewBuilder(client)
		must(err)
		conn, err := grpc.NewClient("etcd:///users", grpc.WithResolvers(builder),
			grpc.WithTransportCredentials(insecure.NewCredentials()))
		must(err)
		callFor(conn, time.Second)

		stop(etcd)
		during := callFor(conn, outage)
		etcd = startEtcd()
		after := callFor(conn, 20*time.Second)
		fmt.Printf("etcd away for %.0f s: %s, 20 s later: %s\n", outage.Seconds(), during, after)
		stop(etcd)
	}
}
EOF
go mod init finding
go get go.etcd.io/etcd/client/v3@v3.7.4 google.golang.org/grpc@v1.86.0
go build -trimpath -o finding .
micromamba create --quiet --yes --prefix "$dir/etcd" --channel conda-forge etcd=3.4.16
got=$(./finding 2>/dev/null)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
