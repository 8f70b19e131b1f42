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

func TestSummaryFollowsTheAdvice(t *testing.T) {
	batching := func(strategy string, opsPerS float64) *results.Run {
		return simulateBatching(t, map[string]float64{strategy: opsPerS})
	}
	lingerAlwaysWins := simulateBuiltIn(t, "batching-short", nil, func(c map[string]string) float64 {
		return 10e3 + map[string]float64{"linger": 5e3}[c["batching"]]
	})
	sizes := simulateBuiltIn(t, "chunk-size-short", nil, func(map[string]string) float64 { return 50 })
	lost, interrupted := simulateMixedSizes(t), simulateMixedSizes(t)
	lost.Trials[0].Violations = []string{"key k1 was lost"}
	interrupted.Complete = false

	for _, tt := range []struct {
		part string
		run  *results.Run
		want string
	}{
		{BatchingID, batching("none", 6e3), `Keep batching=greedy; .* lowers throughput by 50% with 2 clients`},
		{
			BatchingID, batching("linger", 15e3),
			`There is a trade-off: batching=linger linger=1ms raises throughput by \d+% with 64 clients, but lowers .* with 2`,
		},
		{BatchingID, batching("none", 3e3), `Keep batching=greedy; batching=none lowers throughput by \d+% with 64`},
		{BatchingID, lingerAlwaysWins, `Use batching=linger linger=1ms; it raises throughput by \d+%`},
		{BatchingID, batching("adaptive", 15e3), `trade-off, in which batching=adaptive raises .* with 64 clients`},
		{BatchingID, disturb(batching("none", 6e3), "v03", 1, 0.8), `Avoid batching=linger linger=1ms; it lowers`},
		{ChunkSizeID, sizes, `With codec=proto, keep 1MiB; \w+ raises throughput by only \d%`},
		{ChunkSizeID, disturb(sizes, "v02", 1, 0.8), `Chunk size\S* ?Inconclusive: the confidence intervals`},
		{ChunkSizeID, disturb(disturb(sizes, "v02", 1, 0.8), "v03", 0.4, 0), `avoid 64KiB; it lowers throughput by \d+%`},
		{
			MessageLimitID, simulateLimits(t, 0.02),
			`With the stream, 32KiB instead of 4MiB changes throughput by at most \d%\. ` +
				`With one RPC per chunk, 32KiB instead of 4MiB lowers throughput by 96%\. ` +
				`Under a limit of 4MiB, keep the stream; one RPC per chunk lowers throughput by \d\d%\.`,
		},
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

func TestComparisonsShowTheLatencyThatTheSamplesSupport(t *testing.T) {
	for opsPerS, want := range map[float64]string{1000: "p99", 10: "p50"} {
		run := simulateBuiltIn(t, "chunk-size-short", nil, func(map[string]string) float64 { return opsPerS })
		runtest.EditTrials(run, "", func(t *results.Trial) { t.Histograms = nil })
		c := comparisonsOf(all.NewReport(ChunkSizeID, run))[0]
		assert.Equal(t, want, c.latency().heading)
	}
}
