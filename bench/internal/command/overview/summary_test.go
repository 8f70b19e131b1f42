package overview

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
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

// overviewOf returns an overview that has only one part.
func overviewOf(part string, run *results.Run) *Overview {
	return overviewOfReport(part, all.NewReport(part, run))
}

func overviewOfReport(part string, r *report.Report) *Overview {
	return &Overview{Plan: []rundir.OverviewPart{{Dir: part}}, Runs: map[string]*report.Report{part: r}}
}

// summaryOf returns the rows of the summary, with a bar between their cells.
func summaryOf(o *Overview) string {
	var lines []string
	for _, row := range o.Summary("").Rows {
		lines = append(lines, strings.Join(row, " | "))
	}
	return strings.Join(lines, "\n")
}

func TestSummarySaysWhatToChoose(t *testing.T) {
	sizes := simulateBuiltIn(t, "chunk-size-short", nil, func(map[string]string) float64 { return 50 })
	cliff := disturb(disturb(sizes, "v01", 0.5, 0), "v03", 0.7, 0)
	batching := simulateBatching(t, map[string]float64{"none": 6e3})
	const losses = `linger: throughput -50% \(2 clients\); none: throughput -(39|4\d)% \(64 clients\)`
	lost, interrupted := simulateMixedSizes(t), simulateMixedSizes(t)
	lost.Trials[0].Violations = []string{"key k1 was lost"}
	interrupted.Complete = false

	for name, tt := range map[string]struct {
		run  *results.Run
		want string
	}{
		"two loads": {run: batching, want: `batching \| keep greedy.* \| ` + losses},
		"a noisy rival is no reason to leave the default": {
			run:  blur(batching, param.Batching.With("adaptive")),
			want: `keep greedy.* \| ` + losses + `; adaptive: undecided`,
		},
		"a trade-off has no choice": {
			run:  simulateBatching(t, map[string]float64{"none": 6e3, "linger": 15e3}),
			want: `batching \| – \| Trade-off: .*64 clients.*2 clients`,
		},
		"a value that costs only together with another": {
			run: simulateAppendSizes(t),
			want: `inflight-messages \| keep 256 \(pipelined\) \| 1 \(one at a time\): as good; ` +
				`inflight-messages=1 together with append-size=305B: throughput -99%\nappend-size \| keep 16MiB \| `,
		},
		"limits": {
			run:  simulateChunking(t),
			want: `keep fragment \| none: stalls on appends above 64KiB without append-size=32KiB; reactive and raft: rejects`,
		},
		"settings that change together have one row": {
			run: simulateLimits(t, 0.02),
			want: `20 ms RTT, 50MB/s links, simulated\npeer-transport \| keep stream \| unary: throughput -\d+%; .*\n` +
				`max-message-size \| keep 4MiB \| 32KiB: as good; .*32KiB together with peer-transport=unary: throughput -97%`,
		},
		"every loser is named": {
			run:  cliff,
			want: `loopback, .*in real time\nchunk-size \| keep 1MiB \| 4KiB: throughput -\d+%; 64KiB: throughput -\d+%; `,
		},
		"a winner":  {run: disturb(sizes, "v02", 2, 0), want: `use 32KiB \| 1MiB: forgoes the gain \(throughput 2\.0x\)`},
		"no winner": {run: disturb(sizes, "v02", 1, 0.8), want: `keep 1MiB \| .*32KiB.*: undecided`},
		"latency":   {run: simulateMixedSizes(t), want: `chunking \| use paced \| fragment: forgoes the gain \(.* -75%\)`},
		"a failure": {
			run:  runtest.FailVariant(simulateMixedSizes(t), "v02", "node 1 has exited"),
			want: `^Part 1: no advice on x, because some or all of the variants failed\.$`,
		},
		"a violation": {run: lost, want: `^Part 1: no advice on x, because the run found a consistency violation\.$`},
		"interrupted": {run: interrupted, want: `^Part 1: no advice on x, because the run is incomplete\.$`},
	} {
		assert.Regexp(t, tt.want, summaryOf(overviewOf("x", tt.run)), name)
	}
}

func TestSummaryAccountsForEveryPart(t *testing.T) {
	o := saveOverview(t, t.TempDir(), throughputID, chunkSizeID)
	o.Plan[1].Skipped = "it has its own conditions"
	assert.Contains(t, summaryOf(o),
		"Part 2: batching was skipped with these settings.\nPart 3: append-size was not measured.")
}

func TestSummaryLinksEachRowToItsPart(t *testing.T) {
	o := saveOverview(t, t.TempDir(), allParts...)
	page, summary := renderPage(t, o), o.Summary("")
	for i, row := range summary.Rows {
		if link := summary.Extras[i].Link; !doc.IsSubheading(row) {
			assert.Contains(t, page, `<a href="`+link+`">`+row[0]+`</a>`)
			assert.Contains(t, page, `<h2 id="`+strings.TrimPrefix(link, "#")+`">`)
		}
	}
}

// The summary claims no condition that the user's settings have removed.
func TestSummaryHasTheConditionsOfItsRun(t *testing.T) {
	for want, set := range map[string]map[string]string{
		"storage=wal":   {"storage": "wal"},
		"2 ms RTT":      {"link-delay": "1ms"},
		"1Gbit/s links": {"link-bandwidth": "1Gbit/s"},
	} {
		summary := summaryOf(saveOverviewWith(t, t.TempDir(), set, chunkSizeID))
		assert.Contains(t, summary, "Part 6: 2 MiB values, "+want+", in real time")
	}
}
