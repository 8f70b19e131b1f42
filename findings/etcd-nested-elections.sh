#!/usr/bin/env bash
# etcd client v3.7.4: after a failover, the election shop has no leader for as long as shop/eu has
# one.
#
# With etcd 3.4.16, the concurrency package elects shop-1 in the election "shop" and then eu-1 in
# "shop/eu". Then shop-1 resigns, and shop-2 campaigns for "shop".
#
# Guess: Two names mean two separate elections, so shop-2 becomes the leader immediately.
# Behavior: An election treats all keys under its name as its own candidates. As a result, shop-2
# waits until eu-1 resigns, and anyone who asks for the leader of shop is directed to eu-1. The
# problem appears only on failover, because shop-1 campaigned before eu-1. A Mutex likewise waits
# for the mutexes under its name. If the first election is named "shop/all", both elections work.
#
#     shop: led by shop-1, shop/eu: led by eu-1
#     shop-1 resigns, shop-2 campaigns: context deadline exceeded
#     shop: led by eu-1, shop/eu: led by eu-1
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'kill $(jobs -p) 2>/dev/null && wait; rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"log"
	"time"

	"go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
)

var ctx = context.Background()

func must(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func leader(e *concurrency.Election) string {
	answer, err := e.Leader(ctx)
	must(err)
	return string(answer.Kvs[0].Value)
}

func main() {
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{"unix:client:1"}})
	must(err)
	join := func(name string) *concurrency.Election {
		session, err := concurrency.NewSession(client)
		must(err)
		return concurrency.NewElection(session, name)
	}
	first, eu, second := join("shop"), join("shop/eu"), join("shop")
	must(first.Campaign(ctx, "shop-1"))
	must(eu.Campaign(ctx, "eu-1"))
	fmt.Printf("shop: led by %s, shop/eu: led by %s\n", leader(first), leader(eu))

	must(first.Resign(ctx))
	wait, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	fmt.Println("shop-1 resigns, shop-2 campaigns:", second.Campaign(wait, "shop-2"))
	fmt.Printf("shop: led by %s, shop/eu: led by %s\n", leader(second), leader(eu))
}
EOF
go mod init finding
go get go.etcd.io/etcd/client/v3@v3.7.4
go build -trimpath -o finding .
micromamba create --quiet --yes --prefix "$dir/etcd" --channel conda-forge etcd=3.4.16
etcd/bin/etcd --listen-client-urls unix://client:1 --advertise-client-urls unix://client:1 \
    --listen-peer-urls unix://peer:1 --initial-advertise-peer-urls unix://peer:1 \
    --initial-cluster default=unix://peer:1 2>/dev/null &
until [ -S client:1 ]; do
    kill -0 $!
    sleep 0.1
done
got=$(./finding)
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
