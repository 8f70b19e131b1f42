package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/runtest"
)

// storeBehavior is what an invented store does in each experiment of the comparison.
type storeBehavior struct {
	roundTrips, opsPerS float64
	// The downtime and the catch-up time grow by a quarter of recovery with each repetition.
	recovery time.Duration
	lostKeys int
}

var inventedStores = map[string]storeBehavior{
	"raftkv": {roundTrips: 1, opsPerS: 150, recovery: time.Second},
	// It is better than raftkv on average, but not in every repetition.
	"etcd":   {roundTrips: 2, opsPerS: 152, recovery: 900 * time.Millisecond},
	"consul": {roundTrips: 0.96, opsPerS: 100, recovery: 10 * time.Second},
	"valkey": {roundTrips: 0.01, opsPerS: 2000, recovery: 100 * time.Millisecond, lostKeys: 300},
	"nats":   {roundTrips: 1, opsPerS: 100, recovery: 5 * time.Second},

	relayedRaftkv: {roundTrips: 1, opsPerS: 150, recovery: 800 * time.Millisecond},
}

// writeComparison records the runs of scripts/results for invented stores, except for the missing
// ones.
func writeComparison(t *testing.T, missing ...string) string {
	t.Helper()
	faults := []string{"events=kill leader at 1s", "events=pause leader at 1s", "events=partition leader at 1s"}
	dir := t.TempDir()
	for _, e := range []struct {
		name, metric string
		stores       []string
		loads        []string
	}{
		{"round-trips", results.MetricThroughput, comparedStores, []string{
			"op=put/clients=1", "op=put/clients=16", "op=get/clients=1", "op=get/clients=16",
		}},
		{"large-values", results.MetricThroughput, comparedStores, []string{"op=put/value-size=256KiB"}},
		{"catch-up", results.MetricCatchUp, append([]string{relayedRaftkv}, comparedStores[:4]...), []string{"op=get"}},
		{"failover-5s", results.MetricDowntime, []string{"raftkv", "etcd"}, faults},
		{"partition-start", results.MetricDowntime, []string{"raftkv"}, []string{
			"events=partition leader at 250ms", "events=partition leader at 500ms",
			"events=partition leader at 750ms", "events=partition leader at 1s",
		}},
		{"failover-20s", results.MetricDowntime, []string{"consul", "nats"}, faults},
		{"failover-35s", results.MetricDowntime, []string{"valkey"}, faults},
	} {
		b := runtest.NewBuilder(1, results.ExperimentInfo{Name: e.name, Metric: e.metric, Repetitions: 4, DurationS: 1})
		for _, store := range e.stores {
			if slices.Contains(missing, store) {
				continue
			}
			if store != "raftkv" {
				b.Run.Environment.ServerInfo += ", " + store + " v1.2.3"
			}
			for _, load := range e.loads {
				behavior := inventedStores[store]
				settings := strings.Split("target="+store+"/link-delay=25ms/"+load, "/")
				v := b.AddMeasured(behavior.opsPerS, behavior.roundTrips*50e6, settings...)
				for repetition := 1; repetition <= 4; repetition++ {
					trial := b.NewTrial(*v, repetition)
					recovery := behavior.recovery * time.Duration(3+repetition) / 4
					if load == faults[2] && store == "etcd" { // always better, but by less than the phase can explain
						recovery = 990 * time.Millisecond
					}
					trial.DowntimeNs, trial.LeaderlessNs = int64(recovery), int64(recovery/2)
					trial.CatchUpS = recovery.Seconds()
					trial.VerifiedKeys = 400
					if e.metric == results.MetricDowntime && behavior.lostKeys > 0 {
						trial.LostKeys, trial.LossExcuse = behavior.lostKeys, "it replicates asynchronously"
					}
					if load == faults[1] && store == "nats" {
						trial.CensoredMetrics = []string{results.MetricDowntime}
					}
					b.Run.Trials = append(b.Run.Trials, trial)
				}
			}
		}
		if len(b.Run.Variants) > 0 {
			runtest.Save(t, filepath.Join(dir, "comparison", e.name), b.Run)
		}
	}
	return dir
}

// comparisonPage executes the real template of the comparison.
func comparisonPage(t *testing.T, missing ...string) (page, outDir string) {
	t.Helper()
	templates := fstest.MapFS{}
	for _, name := range []string{sharedTemplate, "store-comparison.md.tmpl"} {
		templates[name] = &fstest.MapFile{Data: []byte(readFile(t, name))}
	}
	outDir = t.TempDir()
	_, err := writePages(writeComparison(t, missing...), outDir, templates)
	require.NoError(t, err)
	return readFile(t, outDir, "store-comparison.md"), outDir
}

func TestComparison(t *testing.T) {
	page, out := comparisonPage(t)
	var figures []string
	for line := range strings.Lines(page[strings.Index(page, "## Round trips"):]) {
		if strings.HasPrefix(line, "|") || strings.Contains(line, "beats raftkv") || strings.HasPrefix(line, "## ") {
			figures = append(figures, line)
		}
	}
	golden.Check(t, filepath.Join("testdata", "comparison.txt"), strings.Join(figures, ""))
	assert.NotContains(t, page, "leaves out")
	assert.NotContains(t, page, "etcd beats raftkv")

	charts, err := filepath.Glob(filepath.Join(out, "images", "comparison-*.svg"))
	require.NoError(t, err)
	assert.Len(t, charts, 4)
	assert.Contains(t, readFile(t, out, "images", "comparison-catch-up.svg"), "not measured")
	assert.Contains(t, readFile(t, out, "images", "comparison-failover.svg"), "but lost 75% of the writes")
}

func TestComparisonLeavesOutMissingStores(t *testing.T) {
	page, _ := comparisonPage(t, "consul", "valkey")
	const note = "**This page leaves out Consul and Valkey**"
	assert.Contains(t, page, note)
	assert.NotRegexp(t, "Consul|Valkey", strings.Replace(page, note, "", 1))
	assert.Contains(t, page, "No other store beats raftkv.")
}
