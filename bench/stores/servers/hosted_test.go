package main

import (
	"context"
	"go/build"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/stores/etcdraft"
	"raftlab/bench/stores/hashicorp"
	"raftlab/bench/stores/internal/storestest"
	"raftlab/bench/target"
)

// A user must be able to copy either directory into a module of their own.
func TestExamplesUseOnlyThePublicAPI(t *testing.T) {
	for _, dir := range []string{"hashicorp", "etcdraft"} {
		pkg, err := build.ImportDir("../"+dir, 0)
		require.NoError(t, err)
		for _, path := range append(pkg.Imports, pkg.TestImports...) {
			if strings.HasPrefix(path, "raftlab/") {
				assert.Contains(t, []string{"raftlab/bench/target", "raftlab/kv/setting"}, path, dir)
			}
		}
	}
}

// The logs are so short that a node needs a snapshot after each outage.
func TestHostedTargetsAreCorrectUnderFaults(t *testing.T) {
	const (
		load = " --verify --storage wal --link-delay 1ms --disk-delay 1ms --op mixed --rate 200 --keys 20" +
			" --repetitions 1 --warmup 200ms -d 9s"
		events = "reconnect at 500ms; kill follower at 1s; restart killed at 1500ms; kill leader at 2500ms; " +
			"restart killed at 3500ms; partition leader at 4500ms for 1s; stall-disk leader at 6s for 1s; " +
			"partition follower at 7s for 1s"
	)
	installedSnapshot := regexp.MustCompile("Installed remote snapshot|restored snapshot")
	for _, subject := range []string{
		"hashicorp --set heartbeat-timeout=300ms --set snapshot-interval=100ms --set snapshot-threshold=10" +
			" --set trailing-logs=5",
		"etcd-raft --set tick=30ms --set snapshot-count=10 --set snapshot-catchup-entries=5",
	} {
		for _, topology := range []string{"simulated --cores 0", "in-process"} {
			t.Run(strings.Fields(subject)[0]+"/"+strings.Fields(topology)[0], func(t *testing.T) {
				t.Parallel()
				dir, trials := storestest.Run(t, "--target "+subject+" --topology "+topology+load, events)
				trial := trials[len(trials)-1]
				assert.Empty(t, trial.Violations)
				assert.Positive(t, trial.VerifiedKeys)
				require.NotNil(t, trial.Histories)
				assert.Positive(t, trial.Histories.Operations)
				require.NotNil(t, trial.Replicas)
				assert.Len(t, trial.Replicas.Compared, 3)

				require.Len(t, trial.Logs, 1)
				log, err := os.ReadFile(filepath.Join(dir, trial.Logs[0]))
				require.NoError(t, err)
				if topology != "in-process" { // where a slow machine may write too little
					assert.True(t, installedSnapshot.Match(log), "no node has caught up by a snapshot")
				}
			})
		}
	}
}

// Too many calls of VerifyLeader during an fsync would make hashicorp/raft stop the virtual clock.
func TestHashicorpServesManyGetsBesidePuts(t *testing.T) {
	storestest.Run(t, "--target hashicorp --topology simulated --cores 0 --verify --storage wal --link-delay 5ms "+
		"--disk-delay 20ms --op mixed --read-ratio 0.9 -c 512 --keys 1000 --warmup 200ms -d 1s", "")
}

func TestHostedTargetsRejectSettings(t *testing.T) {
	for flags, want := range map[string]string{
		"hashicorp --set gogc=200":                 "topology=multi-process",
		"hashicorp --set gomaxprocs=1":             "topology=multi-process",
		"hashicorp --set election-timeout=500ms":   "election-timeout=500ms is below heartbeat-timeout=1s",
		"hashicorp --set leader-lease-timeout=2s":  "leader-lease-timeout=2s exceeds heartbeat-timeout=1s",
		"etcd-raft --set max-inflight-bytes=64KiB": "max-inflight-bytes=64KiB is below max-size-per-msg=1MiB",
	} {
		_, output, err := storestest.Try(t, "--topology simulated -d 100ms --target "+flags, "")
		require.Error(t, err, flags)
		assert.Contains(t, strings.Join(strings.Fields(output), " "), want)
	}
}

// This test must not be parallel, because it counts goroutines.
func TestStopEndsAllGoroutines(t *testing.T) {
	for _, system := range []target.System{hashicorp.System(), etcdraft.System()} {
		t.Run(system.Name, func(t *testing.T) {
			before := runtime.NumGoroutine()
			nodes := startOnLoopback(t, system)
			eventually(t, func(ctx context.Context) (err error) {
				for _, n := range nodes {
					if err = n.Put(ctx, []byte("key"), []byte("value")); err == nil {
						break
					}
				}
				return err
			})
			var stops sync.WaitGroup
			for _, n := range nodes {
				stops.Go(n.Stop)
			}
			stops.Wait()

			for _, n := range nodes {
				require.Error(t, n.Put(t.Context(), []byte("key"), nil))
			}
			for deadline := time.Now().Add(time.Minute); runtime.NumGoroutine() > before; time.Sleep(time.Millisecond) {
				require.True(t, time.Now().Before(deadline), "%d goroutines remain", runtime.NumGoroutine()-before)
			}
		})
	}
}

// startOnLoopback starts three nodes without the lab.
func startOnLoopback(t *testing.T, system target.System) []target.Node {
	t.Helper()
	var listeners []net.Listener
	var peers []string
	for range 3 {
		listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		listeners = append(listeners, listener)
		peers = append(peers, listener.Addr().String())
	}
	dial := func(ctx context.Context, addr string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	var nodes []target.Node
	for i, listener := range listeners {
		n, err := system.StartNode(&target.Host{
			ID: i + 1, Peers: peers, Settings: system.Settings, Listener: listener, Dial: dial, Sync: func(int) {},
		})
		require.NoError(t, err)
		nodes = append(nodes, n)
	}
	return nodes
}
