package librarytest

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/internal/testutil"
)

// randomRun returns the flags and the events of a short simulation of one of the libraries. Its load outlasts
// several elections after the last fault, since a node that still needs snapshots at the end fails a run.
func randomRun(seed uint64) (flags, events string) {
	random := rand.New(rand.NewPCG(seed, 0))
	oneOf := func(choices ...string) string { return choices[random.IntN(len(choices))] }
	library := oneOf(
		"--target hashicorp"+oneOf("", " --set chunk-size=1KiB", " --set SnapshotThreshold=50 --set TrailingLogs=20 "+
			"--set SnapshotInterval=500ms"),
		"--target etcd-raft --set AsyncStorageWrites="+oneOf("false", "true")+
			oneOf("", " --set inflight-read-rounds=1", " --set snapshot-count=50 --set snapshot-catchup-entries=20"))
	flags = strings.Join([]string{
		fmt.Sprintf("--topology simulated --storage wal --op mixed --verify -d 8s --warmup 200ms --seed %d", seed),
		library,
		oneOf("--cores 0", "--cores 0", "--cores 4"),
		oneOf("--nodes 3", "--nodes 3", "--nodes 5"),
		oneOf("--rate 100", "--rate 300", "-c 16 --think-time 50ms"),
		"--keys " + oneOf("1", "4", "100"),
		"--value-size " + oneOf("16", "4KiB"),
		"--link-delay " + oneOf("0", "1ms", "20ms"),
		oneOf("--disk-delay 100us", "--disk-delay 2ms --disk-delay-p99 10ms", "--disk-delay 10ms"),
	}, " ")
	at := 200 + random.IntN(500) // milliseconds
	node := oneOf("leader", "follower")
	if strings.Contains(library, "etcd-raft") {
		flags += fmt.Sprint(" --merge-appends=", seed%2 == 0)
	}
	return flags, oneOf(
		"",
		fmt.Sprintf("kill %s at %dms; restart killed at %dms", node, at, at+1+random.IntN(1500)),
		fmt.Sprintf("partition %s at %dms for %dms", node, at, 100+random.IntN(2000)),
		fmt.Sprintf("stall-disk %s at %dms for %dms", node, at, 100+random.IntN(2000)),
		fmt.Sprintf("join at %dms; kill %s at 1s; restart killed at 2s", at, node),
		// Node 3 is killed within an fsync, and after its restart no quorum can do without it.
		fmt.Sprintf("partition 2 at 100ms for 2s; stall-disk 3 at %dms for 200ms; kill 3 at %dms; restart killed at 1s",
			at, at+100),
	)
}

// No check of --verify raises a false alarm, or leaves anything undecided.
func TestCorrectCodePassesVerify(t *testing.T) {
	testutil.ForSeeds(t, testutil.SeedsFrom(1, 6), 200, func(t *testing.T, seed uint64) {
		flags, events := randomRun(seed)
		dir, output, err := tryRun(t, flags, events)
		require.NoError(t, err, "%s --events '%s': %s", flags, events, output)
		run, err := rundir.Read(dir)
		require.NoError(t, err)
		for _, trial := range run.TrialsOf("", results.TrialMeasured) {
			assert.Positive(t, trial.Fsyncs.Puts)
			assert.Positive(t, trial.Histories.Keys)
			assert.NotEmpty(t, trial.Replicas.Compared)
		}
	})
}
