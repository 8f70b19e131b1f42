#!/usr/bin/env bash
# client-go v0.37.2: with a lease of 900 ms, two healthy replicas act as the leader at the same
# time.
#
# Two replicas run leader election for an hour on a simulated clock. The API server responds to each
# request after 5 ms. The usual lease duration of 15 s, deadline of 10 s and retry period of 2 s are
# scaled down together, to achieve failover within a second.
#
# Guess: One replica renews its lease for the whole hour, and the other replica waits.
# Behavior: A lease records its duration in whole seconds, so 900 ms becomes 0. Each replica sees
# the other's lease as expired and takes it back before its own deadline passes, so neither steps
# down. Both do the work that only one should do, without any error or warning. Use 2 s or more,
# because with 1 s to 1.9 s a healthy leader still loses its lease occasionally.
#
#     lease of 15s: two leaders for 0% of the hour
#     lease of 900ms: two leaders for 100% of the hour
set -euo pipefail
sed -n '/^#!/d; /^#/!q; s/^# \{0,1\}//p' "$0"
seen=$(sed -n 's/^#     //p' "$0")
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
export GOPATH=$dir/go GOFLAGS=-modcacherw GOWORK=off

cat >main_test.go <<'EOF'
package main

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	coordination "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	client "k8s.io/client-go/kubernetes/typed/coordination/v1"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
)

// server is the part of an API server that stores one lease.
type server struct {
	client.LeaseInterface
	sync.Mutex
	lease   *coordination.Lease
	version int
}

func (s *server) Leases(string) client.LeaseInterface { return s }

func (s *server) Get(context.Context, string, meta.GetOptions) (*coordination.Lease, error) {
	time.Sleep(5 * time.Millisecond)
	s.Lock()
	defer s.Unlock()
	if s.lease == nil {
		return nil, errors.NewNotFound(coordination.Resource("leases"), "")
	}
	return s.lease.DeepCopy(), nil
}

func (s *server) Create(
	ctx context.Context, lease *coordination.Lease, _ meta.CreateOptions,
) (*coordination.Lease, error) {
	return s.Update(ctx, lease, meta.UpdateOptions{})
}

func (s *server) Update(
	_ context.Context, lease *coordination.Lease, _ meta.UpdateOptions,
) (*coordination.Lease, error) {
	time.Sleep(5 * time.Millisecond)
	s.Lock()
	defer s.Unlock()
	if s.lease != nil && s.lease.ResourceVersion != lease.ResourceVersion {
		return nil, errors.NewConflict(coordination.Resource("leases"), "", nil)
	}
	s.version++
	s.lease = lease.DeepCopy()
	s.lease.ResourceVersion = strconv.Itoa(s.version)
	return s.lease.DeepCopy(), nil
}

func run(lease time.Duration) {
	var leaders atomic.Int32
	s := &server{}
	ctx, stop := context.WithCancel(context.Background())
	var replicas sync.WaitGroup
	for id := range 2 {
		lock := &resourcelock.LeaseLock{Client: s}
		lock.LockConfig.Identity = strconv.Itoa(id)
		config := leaderelection.LeaderElectionConfig{
			Lock: lock, LeaseDuration: lease, RenewDeadline: lease * 10 / 15, RetryPeriod: lease * 2 / 15,
			Callbacks: leaderelection.LeaderCallbacks{
				OnStartedLeading: func(leads context.Context) {
					leaders.Add(1)
					<-leads.Done()
					leaders.Add(-1)
				},
				OnStoppedLeading: func() {},
			},
		}
		replicas.Go(func() {
			for ctx.Err() == nil { // a replica that lost its lease starts again
				leaderelection.RunOrDie(ctx, config)
			}
		})
	}
	seconds := 0
	for range 3600 {
		time.Sleep(time.Second)
		if leaders.Load() == 2 {
			seconds++
		}
	}
	stop()
	replicas.Wait()
	fmt.Printf("lease of %v: two leaders for %.0f%% of the hour\n", lease, float64(seconds)/36)
}

func Test(t *testing.T) {
	synctest.Test(t, func(*testing.T) {
		run(15 * time.Second)
		run(900 * time.Millisecond)
	})
}
EOF
go mod init finding
go get k8s.io/client-go/tools/leaderelection@v0.37.2
got=$(go test -trimpath -count=1 -v . | grep '^lease')
echo "$got"
[ "$got" = "$seen" ] || { echo "The behavior has changed." >&2; exit 1; }
