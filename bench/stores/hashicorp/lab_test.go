package hashicorp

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

// The log is so short that a node needs a snapshot after each outage. In real time it is longer, because it must
// outlast the transfer of a snapshot on a busy machine, and the load goes on until the nodes have recovered.
func TestCorrectUnderFaults(t *testing.T) {
	skipIfShort(t)
	const (
		load = "--verify --link-delay 1ms --disk-delay 1ms --op mixed --rate 200 --keys 20" +
			" --set HeartbeatTimeout=300ms --set SnapshotInterval=100ms --set SnapshotThreshold=10 "
		simulated = "-d 9s --set TrailingLogs=5 "
		realTime  = "-d 12s --set TrailingLogs=100 --topology in-process --warmup 200ms "
		events    = "reconnect at 500ms; kill follower at 1s; restart killed at 1500ms; kill leader at 2500ms; " +
			"restart killed at 3500ms; partition leader at 4500ms for 1s; stall-disk leader at 6s for 1s; " +
			"partition follower at 7s for 1s"
	)
	for name, settings := range map[string]string{
		"defaults":       "",
		"chunks on gRPC": "--set transport=grpc --set chunk-size=512 --value-size 2KiB",
	} {
		t.Run(name, func(t *testing.T) {
			run := simulate(t, simulated+load+settings, "--events", events)
			run.requireVerified(t)
			assert.Contains(t, string(run.read(t, "logs/v01-r1.log")), "Installed remote snapshot")
		})
		t.Run(name+" in real time", func(t *testing.T) {
			runLab(t, realTime+load+settings, "--events", events).requireVerified(t)
		})
	}
}

// Too many calls of VerifyLeader during an fsync would stop the virtual clock.
func TestManyGetsBesidePuts(t *testing.T) {
	skipIfShort(t)
	const load = "--verify --link-delay 5ms --disk-delay 20ms --op mixed --read-ratio 0.9 -c 512 --keys 1000 -d 1s"
	simulate(t, load).requireVerified(t)
}

func TestMaxMessageSize(t *testing.T) {
	if testing.Short() {
		t.Skip("it takes several seconds")
	}
	const load = "--disk-delay 1ms --link-delay 1ms -c 16 --keys 2 --value-size 100KiB -d 100ms --set transport=grpc "
	for name, c := range map[string]struct {
		settings string
		stalls   bool
	}{
		"the value fits":         {settings: "--max-message-size 2MiB"},
		"the value is too large": {settings: "--max-message-size 64KiB", stalls: true},
		"the chunks fit":         {settings: "--max-message-size 64KiB --chunk-size 8KiB --set MaxAppendEntries=7"},
		"too many chunks":        {settings: "--max-message-size 64KiB --chunk-size 8KiB", stalls: true},
	} {
		t.Run(name, func(t *testing.T) {
			run := simulate(t, load+c.settings)
			if c.stalls {
				assert.NotZero(t, run.exitCode)
				assert.Contains(t, run.output, "received message larger than max")
			} else {
				assert.Positive(t, run.metric(t, "ops/s"))
			}
		})
	}
}

// An append needs a second on this link.
func TestTimeoutEndsSlowAppends(t *testing.T) {
	skipIfShort(t)
	const load = "--disk-delay 1ms --link-bandwidth 100KB/s --value-size 100KB -c 1 --keys 1 -d 5s" +
		" --set HeartbeatTimeout=10s --set Timeout="
	assert.Positive(t, simulate(t, load+"2s").metric(t, "ops/s"))

	run := simulate(t, load+"500ms")
	assert.NotZero(t, run.exitCode)
	assert.Contains(t, run.output, "i/o timeout")
}

func TestSettingsAreRejected(t *testing.T) {
	for flags, want := range map[string]string{
		"--set gogc=200":                               "topology=multi-process",
		"--set gomaxprocs=1":                           "topology=multi-process",
		"--set election-timeout=500ms":                 "ElectionTimeout=500ms is below HeartbeatTimeout=1s",
		"--set leader-lease-timeout=2s":                "LeaderLeaseTimeout=2s exceeds HeartbeatTimeout=1s",
		"--set grpc.MaxRecvMsgSize=1MiB":               "no effect without transport=grpc",
		"--set transport=grpc --set rpc-timeout=1s":    "no effect without transport=tcp",
		"--set transport=grpc --set MaxRPCsInFlight=4": "no effect without transport=tcp",
	} {
		run := simulate(t, "-d 100ms "+flags)
		assert.NotZero(t, run.exitCode, flags)
		assert.Contains(t, run.output, want)
	}
}

func TestJoin(t *testing.T) {
	const load = "--verify --link-delay 1ms --disk-delay 1ms --rate 200 --keys 20 -d 3s" +
		" --set SnapshotInterval=100ms --set SnapshotThreshold=10 --set TrailingLogs=5"
	run := simulate(t, load, "--events", "join at 1s")
	run.requireVerified(t)
	assert.Contains(t, run.output, "4 nodes have the same state hash")
	assert.Less(t, run.metric(t, "catch-up-s"), 1.0)
}

func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("skipped with -short because it is slow")
	}
}
