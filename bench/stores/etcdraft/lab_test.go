package etcdraft

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/raftbench"
)

func TestMain(m *testing.M) {
	raftbench.ServeTrial(System())
	m.Run()
}

// labRun is the outcome of one trial in the lab.
type labRun struct {
	exitCode int
	output   string // with single spaces between the words
	dir      string
}

// runLab measures a load once. The flags are separated by spaces, and the extra ones may contain some.
func runLab(t *testing.T, flags string, extra ...string) labRun {
	t.Helper()
	dir := filepath.Join(t.TempDir(), "run")
	args := []string{"raftbench", "run", "--target", System().Name, "--storage", "wal", "--no-profiles", "--out", dir}
	var output strings.Builder
	code := raftbench.Run(t.Context(), slices.Concat(args, strings.Fields(flags), extra), &output, &output, System())
	return labRun{exitCode: code, output: strings.Join(strings.Fields(output.String()), " "), dir: dir}
}

// simulate is like runLab in virtual time, in which computing takes no time.
func simulate(t *testing.T, flags string, extra ...string) labRun {
	t.Helper()
	return runLab(t, "--topology simulated --cores 0 --warmup 200ms "+flags, extra...)
}

func (r labRun) read(t *testing.T, name string) []byte {
	t.Helper()
	require.Zero(t, r.exitCode, r.output)
	data, err := os.ReadFile(filepath.Join(r.dir, name))
	require.NoError(t, err)
	return data
}

func (r labRun) metric(t *testing.T, name string) float64 {
	t.Helper()
	var results struct {
		Variants []struct {
			Metrics map[string]struct{ Center float64 }
		}
	}
	require.NoError(t, json.Unmarshal(r.read(t, "results.json"), &results))
	require.Len(t, results.Variants, 1)
	require.Contains(t, results.Variants[0].Metrics, name)
	return results.Variants[0].Metrics[name].Center
}

// requireVerified checks that --verify has found the history linearizable, and the replicas equal.
func (r labRun) requireVerified(t *testing.T) {
	t.Helper()
	require.Zero(t, r.exitCode, r.output)
	require.Regexp(t, `, 0 lost.* histories are linearizable.* nodes have the same state hash`, r.output)
}

// The log is so short that a node needs a snapshot after each outage. Without PreVote, the last follower deposes the
// leader when it returns, and spoils a random number of elections, so the load must go on for many election timeouts.
func TestCorrectUnderFaults(t *testing.T) {
	skipIfShort(t)
	const (
		load = "--verify --link-delay 1ms --disk-delay 1ms --op mixed --keys 20 -d 16s" +
			" --set tick=30ms --set snapshot-count=10 --set snapshot-catchup-entries=5 "
		events = "reconnect at 500ms; kill follower at 1s; restart killed at 1500ms; kill leader at 2500ms; " +
			"restart killed at 3500ms; partition leader at 4500ms for 1s; stall-disk leader at 6s for 1s; " +
			"partition follower at 7s for 1s"
	)
	for name, settings := range map[string]string{
		"defaults": "",
		"async":    "--set AsyncStorageWrites=true --set merge-appends=true",
		"etcd":     "--set behavior=etcd --set PreVote=true --set CheckQuorum=true --set inflight-read-rounds=1",
	} {
		t.Run(name, func(t *testing.T) {
			run := simulate(t, load+"--rate 200 "+settings, "--events", events)
			run.requireVerified(t)
			assert.Contains(t, string(run.read(t, "logs/v01-r1.log")), "restored snapshot")
		})
	}
	t.Run("real time", func(t *testing.T) {
		// At this rate, even a busy machine keeps up, and the log outlasts the transfer of a snapshot.
		const settings = "--rate 40 --topology in-process --warmup 200ms --set AsyncStorageWrites=true"
		runLab(t, load+settings, "--events", events).requireVerified(t)
	})
}

// A write waits for the fsync in progress, and then for its own. A blocking loop also applies it only after
// further fsyncs.
func TestAsyncStorageWritesTakesTwoFsyncsUnderLoad(t *testing.T) {
	skipIfShort(t)
	const load = "--disk-delay 10ms --disk-delay-p99 0 --link-delay 500us -c 64 --keys 10 -d 500ms" +
		" --set AsyncStorageWrites="
	const twoFsyncs = 64 / 0.020
	assert.InEpsilon(t, twoFsyncs, simulate(t, load+"true").metric(t, "ops/s"), 0.05)
	assert.Less(t, simulate(t, load+"false").metric(t, "ops/s"), 0.75*twoFsyncs)
}

// The library builds an append for each put, also if they all wait for the same fsync.
func TestMergedAppendsHoldSeveralEntries(t *testing.T) {
	const load = "--disk-delay 10ms --link-delay 1ms -c 16 --keys 10 -d 500ms --merge-appends="
	const metric = "entries/append"
	assert.InDelta(t, 1, simulate(t, load+"false").metric(t, metric), 0.1)
	assert.Greater(t, simulate(t, load+"true").metric(t, metric), 2.0)
}

func TestMaxCommittedSizePerReadyLimitsThePutsPerFsync(t *testing.T) {
	skipIfShort(t)
	const load = "--disk-delay 2ms --value-size 1KiB -c 32 --keys 10 -d 200ms --set MaxSizePerMsg=1KiB"
	const onePutPerFsync = 1 / 0.002
	assert.Less(t, simulate(t, load).metric(t, "ops/s"), 1.5*onePutPerFsync)
	assert.Greater(t, simulate(t, load+" --set MaxCommittedSizePerReady=64MiB").metric(t, "ops/s"), 6*onePutPerFsync)
}

// With one round at a time, a get first waits for half of the round in progress, on average.
func TestInflightReadRoundsDelaysGets(t *testing.T) {
	skipIfShort(t)
	const load = "--link-delay 10ms --op get --rate 1000 --keys 10 -d 1s --set inflight-read-rounds="
	assert.InEpsilon(t, 20e6, simulate(t, load+"0").metric(t, "p50-latency-ns"), 0.1)
	assert.InEpsilon(t, 30e6, simulate(t, load+"1").metric(t, "p50-latency-ns"), 0.1)
}

func TestMaxRequestSize(t *testing.T) {
	const load = "--disk-delay 1ms -c 1 --keys 1 --key-size 16 -d 100ms --set max-request-size=1KiB --value-size "
	assert.Positive(t, simulate(t, load+"1007").metric(t, "ops/s"))

	run := simulate(t, load+"1009")
	assert.NotZero(t, run.exitCode)
	assert.Contains(t, run.output, "exceeds max-request-size=1KiB")
}

func TestContradictorySettingsAreRejected(t *testing.T) {
	run := simulate(t, "-d 100ms --set max-inflight-bytes=64KiB")
	assert.NotZero(t, run.exitCode)
	assert.Contains(t, run.output, "MaxInflightBytes=64KiB is below MaxSizePerMsg=1MiB")

	run = simulate(t, "-d 100ms --set behavior=etcd --set AsyncStorageWrites=true")
	assert.NotZero(t, run.exitCode)
	assert.Contains(t, run.output, "the etcd server has no AsyncStorageWrites=true")
}

func TestJoin(t *testing.T) {
	skipIfShort(t)
	const load = "--verify --link-delay 1ms --disk-delay 1ms --rate 200 --keys 20 -d 3s" +
		" --set snapshot-count=50 --set snapshot-catchup-entries=5"
	for _, behavior := range []string{"plain", behaviorEtcd} {
		run := simulate(t, load+" --set behavior="+behavior, "--events", "join at 1s")
		run.requireVerified(t)
		assert.Contains(t, run.output, "4 nodes have the same state hash")
		assert.Less(t, run.metric(t, "catch-up-s"), 1.0)
	}
}

func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped with -short because it is slow")
	}
}
