package labsim

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/raftbench"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

// commonChoices are drawn for every closed loop. A line has alternatives, of which each has any number of settings.
// Sizes and limits are small, as "A slow simulation" in docs/tuning.md advises.
const commonChoices = `
	nodes=3 | nodes=3 | nodes=3 | nodes=5
	clients=1 | clients=4 | clients=12 | clients=32
	value-size=256 | value-size=1000 | value-size=4KiB
	link-delay=500us | link-delay=2ms | link-delay=10ms | link-delay=40ms
	| | | link-delay@3=60ms
	| | link-bandwidth=10MB/s
	| | | client-delay=3ms
	| | | | think-time=5ms
	| | | op=mixed read-ratio=0.5
	| | packing=entry | packing=entry batching=none | batching=linger linger=2ms
	| storage=wal disk-delay=2ms | storage=wal disk-delay=10ms | storage=wal disk-delay=5ms disk-delay-p99=15ms
	raft-loop=async | raft-loop=async | raft-loop=blocking | raft-loop=serial | raft-loop=early-apply`

// bottlenecks has, for the setting of each ceiling, further choices that make it likely to be the lowest.
var bottlenecks = []struct{ setting, choices string }{
	{"clients", ``},
	{"link-bandwidth", `
		link-bandwidth=100kB/s | link-bandwidth=300kB/s
		clients=16 | clients=32
		| compression=zstd value-compressibility=0.5`},
	{"append-count", `
		storage=wal raft-loop=serial packing=entry batching=greedy
		disk-delay=5ms | disk-delay=10ms
		link-delay=500us | link-delay=2ms
		append-count=2 clients=24 | append-count=4 clients=48
		inflight-messages=2 | inflight-messages=8`},
	{"inflight-messages", `
		inflight-messages=1 | inflight-messages=2 | inflight-messages=4
		value-size=1000 append-size=2500 | value-size=256 append-size=1KiB
		link-delay=10ms | link-delay=40ms
		clients=32 | clients=48`},
	{"chunk-size", `
		peer-transport=unary
		value-size=1000 | value-size=4KiB
		chunk-size=1500 | chunk-size=5000
		link-delay=2ms | link-delay=10ms | link-delay=40ms
		clients=12 | clients=32`},
	{"nic-bandwidth", `
		nic-bandwidth=200kB/s | nic-bandwidth=500kB/s
		value-size=1000 | value-size=4KiB
		clients=16 | clients=32
		| | op=get read=linearizable | op=get read=follower`},
	{"disk-bandwidth", `
		storage=wal value-size=32KiB
		disk-bandwidth=1MB/s | disk-bandwidth=2MB/s
		clients=8 | clients=16
		| snapshot-threshold-size=1MiB`},
	{"tcp-buffer", `
		value-size=16KiB clients=24
		tcp-buffer=64KiB | tcp-buffer=100KiB
		link-delay=10ms | link-delay=40ms`},
	{"grpc-window", `
		value-size=16KiB clients=24
		grpc-window=64KiB | grpc-window=100KiB
		link-delay=10ms | link-delay=40ms`},
	{"link-loss", `
		value-size=4KiB clients=32
		link-loss=0.01 | link-loss=0.02
		link-delay=10ms | link-delay=40ms`},
	{"inflight-bytes", `
		value-size=1000 clients=48
		inflight-bytes=4KiB | inflight-bytes=10KiB
		link-delay=10ms | link-delay=40ms`},
	{"batch-count", `
		storage=wal raft-loop=serial batching=greedy
		disk-delay=5ms | disk-delay=10ms
		link-delay=500us | link-delay=2ms
		batch-count=2 clients=24 | batch-count=4 clients=48`},
	{"clients", `
		storage=wal disk-delay=5ms | storage=wal disk-delay=10ms
		link-delay=500us | link-delay=2ms
		raft-loop=async | raft-loop=blocking | raft-loop=serial | raft-loop=serial raft-loop@1=async inflight-messages=4`},
	{"clients", `
		op=get
		read=linearizable | read=linearizable inflight-read-rounds=1 | read=follower | read=lease client-delay=3ms`},
	{"clients", `
		peer-transport=unary | inflight-messages=1 | inflight-messages=2 | inflight-messages=8`},
}

// drawClosedLoop returns the settings of a random closed loop. Consecutive seeds take the bottlenecks in turn.
func drawClosedLoop(seed uint64) map[string]string {
	random := rand.New(rand.NewPCG(seed, 0))
	values := map[string]string{"topology": "simulated", "cores": "0", "keys": "10", "op": "put"}
	for line := range strings.Lines(commonChoices + "\n" + bottlenecks[seed%uint64(len(bottlenecks))].choices) {
		alternatives := strings.Split(line, "|")
		for field := range strings.FieldsSeq(alternatives[random.IntN(len(alternatives))]) {
			key, value, _ := strings.Cut(field, "=")
			values[key] = value
		}
	}
	values["merge-appends"] = oneOf(random, "false", "true")
	// raftbench rejects a setting that has no effect.
	for key, hasEffect := range map[string]bool{
		"raft-loop":     values["storage"] == "wal",
		"linger":        values["batching"] == "linger",
		"read-ratio":    values["op"] == "mixed",
		"merge-appends": values["peer-transport"] != "unary",
	} {
		if !hasEffect {
			delete(values, key)
		}
	}
	return values
}

// TestThroughputIsNearTheLowestCeiling holds simulations in which computing takes no time to the arithmetic.
func TestThroughputIsNearTheLowestCeiling(t *testing.T) {
	const (
		maxShare  = 1.15
		nearShare = 0.75
	)
	// There is one for each bottleneck. Since one may be far below, only that with losses varies enough to get there.
	fixed := []uint64{0, 1, 2, 3, 19, 5, 6, 7, 8, 24, 25, 11, 12, 13, 14}
	if testing.Short() {
		fixed = fixed[:2]
	}
	decided := map[string]int{}
	var loads int
	var far []string
	// About 9% are far below, so a soak needs many seeds not to exceed a tenth by chance.
	testutil.ForSeeds(t, fixed, 1500, func(t *testing.T, seed uint64) {
		t.Helper()
		lowest, opsPerS, flags := simulateClosedLoop(t, drawClosedLoop(seed))
		share := opsPerS / lowest.OpsPerS
		result := fmt.Sprintf("seed %d: %.2f of %.4g ops/s (%s, %s): %s",
			seed, share, lowest.OpsPerS, lowest.Setting, lowest.Basis, flags)
		t.Log(result)
		assert.LessOrEqual(t, share, maxShare, result)
		loads++
		decided[setting.NameOf(lowest.Setting)]++
		if share < nearShare {
			far = append(far, result)
		}
	})
	t.Logf("%d of %d are far below their ceiling. Decided by: %v", len(far), loads, decided)
	if loads < len(fixed) { // a single seed may well be the one in ten
		return
	}
	assert.LessOrEqual(t, len(far), loads/10, strings.Join(far, "\n"))
	for _, b := range bottlenecks[:min(loads, len(bottlenecks))] {
		assert.Positive(t, decided[b.setting], "%s has decided no load", b.setting)
	}
}

// simulateClosedLoop returns the lowest ceiling of a closed loop, its throughput, and the flags of its run.
func simulateClosedLoop(t *testing.T, values map[string]string) (results.Ceiling, float64, string) {
	t.Helper()
	e, err := experiment.Load(experiment.PlainLoad, experiment.NewRegistry())
	require.NoError(t, err)
	var flags string
	for _, key := range slices.Sorted(maps.Keys(values)) {
		require.NoError(t, e.Set(key, values[key]))
		flags += fmt.Sprintf("--%s=%s ", key, values[key])
	}
	m, err := experiment.Expand(e)
	require.NoError(t, err, flags)
	spec := m.Variants[0].Spec()
	ceilings := arithmetic.Of(spec).Ceilings
	require.NotEmpty(t, ceilings, flags)

	// Clients complete their operations in groups, so a window needs many operations of each. Random delays, mixes
	// and losses need many operations in all.
	const minWindow = 50 * time.Millisecond
	clients := float64(spec.Load.Clients)
	operations := max(20*clients, 300)
	switch {
	case spec.Cluster.Hardware.LinkLoss > 0: // with half as many, throughput varies by 8%, and has a long upper tail
		operations *= 8
	case spec.Op == "mixed":
		operations = max(operations, 800)
	}
	operations = max(operations, minWindow.Seconds()*ceilings[0].OpsPerS)
	timeOf := func(operations float64) time.Duration {
		return time.Duration(operations / ceilings[0].OpsPerS * float64(time.Second)).Round(time.Millisecond)
	}
	flags += fmt.Sprintf("--warmup %v -d %v", timeOf(operations/4), timeOf(operations))

	dir := filepath.Join(t.TempDir(), "run")
	var output bytes.Buffer
	args := strings.Fields("raftbench run --no-profiles --seed 1 --repetitions 1 " + flags)
	code := raftbench.Run(t.Context(), append(args, "--out", dir), &output, &output)
	run, err := rundir.Read(dir)
	require.NoError(t, err, "%s: exit %d\n%s", flags, code, &output)
	trial := run.Trials[len(run.Trials)-1]
	require.Positive(t, trial.OpsPerS, "%s\n%s", flags, &output)
	return ceilings[0], trial.OpsPerS, flags
}
