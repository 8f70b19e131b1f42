package overview

import (
	"html"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
)

// disturb returns a copy of a run in which one variant is faster by a factor, with noise of up to ±spread/2.
func disturb(run *results.Run, id string, factor, spread float64) *results.Run {
	random := rand.New(rand.NewPCG(1, 1))
	disturbed := *run
	disturbed.Trials = slices.Clone(run.Trials)
	return runtest.EditTrials(&disturbed, id, func(t *results.Trial) {
		speedup := factor * (1 + spread*(random.Float64()-0.5))
		t.OpsPerS *= speedup
		t.BytesPerS *= speedup
	})
}

// blur returns a copy of a run in which the first variant with a setting is too noisy for a verdict.
func blur(run *results.Run, f param.Field) *results.Run {
	i := slices.IndexFunc(run.Variants, func(v results.Variant) bool { return v.Has(f) })
	return disturb(run, run.Variants[i].ID, 1, 0.8)
}

func TestSummaryFollowsTheAdvice(t *testing.T) {
	calls := func(gain float64) *results.Run {
		return simulateThroughput(t, nil, func(c map[string]string) float64 {
			return 10e3 * map[string]float64{"unary": 1, "batched": gain}[c["calls"]]
		})
	}
	sizes := simulateBuiltIn(t, "chunk-size-short", nil, func(map[string]string) float64 { return 50 })
	cliff := disturb(disturb(sizes, "v01", 0.5, 0), "v03", 0.7, 0)
	batching := simulateBatching(t, map[string]float64{"none": 6e3})
	const losses = `[Ww]ithout batching, throughput falls by (39|4\d)% with 64 clients\. ` +
		`With linger=1ms, throughput falls by 50% with 2 clients\.`
	lost, interrupted := simulateMixedSizes(t), simulateMixedSizes(t)
	lost.Trials[0].Violations = []string{"key k1 was lost"}
	interrupted.Complete = false

	for _, tt := range []struct {
		part string
		run  *results.Run
		want string
	}{
		{ThroughputID, calls(4), `256 clients and the CPU as the limit, client-side batching .* has 4\.0x the throughput`},
		{ThroughputID, calls(1), `client-side batching .* and unary RPCs are equivalent within \d%\.`},
		{ThroughputID, calls(1.08), `client-side batching .* has 1\.\d+x the throughput of unary RPCs\.`},
		{ThroughputID, disturb(calls(1), "v07", 1, 1.2), `Inconclusive: this run cannot rank client-side batching`},
		{BatchingID, batching, `only limit, keep batching=greedy\. ` + losses},
		{BatchingID, blur(batching, param.BatchingLinger), `only limit, keep batching=greedy\. ` + losses},
		{BatchingID, blur(batching, param.Batching.With("adaptive")), `only limit, ` + losses},
		{BatchingID, simulateBatching(t, nil), `Without batching, throughput falls by at most \d% with 64 clients\.`},
		{
			BatchingID, simulateBatching(t, map[string]float64{"none": 6e3, "linger": 15e3}),
			`without batching, throughput falls by \d+% with 64 clients\. Trade-off: .*64 clients.*2 clients`,
		},
		{
			AppendSizeID, simulateAppendSizes(t),
			`with group commit, pipeline the appends\. From 128 entries to 1, throughput falls by at most \d%, or by 99% ` +
				`without pipelining \(simulated\)\.`,
		},
		{ChunkingID, simulateChunking(t), `Keep chunking=fragment\. Unsplit appends can stall .* \(simulated\)\.`},
		{
			ChunkingID, simulateBuiltIn(t, "chunking-short", nil, func(map[string]string) float64 { return 1000 }),
			`Keep chunking=fragment \(simulated\)\.`,
		},
		{
			MessageLimitID, simulateLimits(t, 0.02),
			`Stream the chunks\. From a limit of 4MiB to 32KiB, throughput falls by at most \d%, or by 96% with unary ` +
				`RPCs over a round trip of 20 ms \(simulated\)\.`,
		},
		{ChunkSizeID, cliff, `With codec=proto and the CPU as the limit, 32KiB`},
		{ChunkSizeID, cliff, `32KiB, 256KiB and 1MiB were fastest; avoid 4KiB \(-\d+%\) and 64KiB \(-\d+%\)\.`},
		{ChunkSizeID, disturb(cliff, "v02", 1, 0.8), `32KiB, 256KiB and 1MiB were fastest`},
		{ChunkSizeID, disturb(sizes, "v02", 2, 0), `32KiB was fastest; avoid 4KiB, 64KiB, 256KiB and 1MiB\.`},
		{ChunkSizeID, disturb(disturb(sizes, "v03", 0.85, 0), "v02", 0.7, 1.8), `32KiB, 256KiB and 1MiB cannot be ruled out`},
		{ChunkSizeID, disturb(sizes, "v02", 1, 0.8), `Chunk size\S* ?Inconclusive`},
		{MixedSizesID, simulateMixedSizes(t), `chunk-size=32KiB, unless fsyncs are slow and the log has no group commit\.`},
		{MixedSizesID, simulateMixedSizes(t), `It lowers the p99 latency of small puts by 75% \(simulated\)\.`},
		{MixedSizesID, runtest.FailVariant(simulateMixedSizes(t), "v02", "node 1 has exited"), `No advice: .* failed`},
		{MixedSizesID, lost, `No advice: the run found a consistency violation`},
		{MixedSizesID, interrupted, `No advice: the run is incomplete`},
	} {
		skipped := MessageLimitID
		if tt.part == skipped {
			skipped = BatchingID
		}
		o := &Overview{
			Plan: []rundir.OverviewPart{{Dir: skipped, Skipped: "it has its own conditions"}},
			Runs: map[string]*report.Report{tt.part: all.NewReport(tt.part, tt.run)},
		}
		_, summary, _ := strings.Cut(o.Digest().Text(), "\nSummary\n")
		_, page, _ := strings.Cut(html.UnescapeString(renderPage(t, o)), ">Summary<")
		for _, text := range []string{summary, page} {
			for _, want := range []string{tt.want, "Skipped with these settings", "Not measured", ownLoadArgs} {
				assert.Regexp(t, want, strings.Join(strings.Fields(text), " "))
			}
		}
	}
}

// The summary claims no condition that the user's settings have removed.
func TestSummaryHasOnlyTheConditionsOfItsRun(t *testing.T) {
	for _, set := range []map[string]string{{"storage": "wal"}, {"link-delay": "1ms"}, {"link-bandwidth": "1Gbit/s"}} {
		o := saveOverviewWith(t, t.TempDir(), set, ChunkSizeID)
		assert.Contains(t, summarizeChunkSizes(comparisonsOf(o.Runs[ChunkSizeID])[0]), "With codec=proto, ", set)
	}
	for _, tt := range []struct {
		key, loop string
		want      bool
	}{
		{key: "raft-loop", loop: "blocking", want: true},
		{key: "raft-loop", loop: "serial"},
		{key: "raft-loop@2+3", loop: "serial"},
	} {
		r := all.NewReport(AppendSizeID, simulateAppendSizesWith(t, map[string]string{tt.key: tt.loop}))
		text := unwrapped((&Overview{Runs: map[string]*report.Report{AppendSizeID: r}}).Digest().Text())
		assert.Equal(t, tt.want, strings.Contains(text, "group commit"), tt)
		assert.Equal(t, tt.want, strings.Contains(text, "share an fsync"), tt)
	}
}

func TestComparisonsShowTheLatencyThatTheSamplesSupport(t *testing.T) {
	for opsPerS, want := range map[float64]string{1000: "p99", 10: "p50"} {
		run := simulateBuiltIn(t, "chunk-size-short", nil, func(map[string]string) float64 { return opsPerS })
		runtest.EditTrials(run, "", func(t *results.Trial) { t.Histograms = nil })
		c := comparisonsOf(all.NewReport(ChunkSizeID, run))[0]
		assert.Equal(t, want, c.latency().heading)
	}
}
