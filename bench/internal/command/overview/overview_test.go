package overview

import (
	"cmp"
	"fmt"
	"html"
	"math"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/findings"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/recording"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/texttest"
)

// simulateBuiltIn returns a run with the variants of a built-in experiment, so that the overview is
// tested with the rows that it really has. opsPerS gives the true throughput of each variant.
func simulateBuiltIn(
	t *testing.T, name string, set map[string]string, opsPerS func(config map[string]string) float64,
) *results.Run {
	t.Helper()
	e, err := experiment.Load(name, experiment.NewRegistry())
	require.NoError(t, err)
	for key, value := range set {
		require.NoError(t, e.Set(key, value))
	}
	m, err := experiment.Expand(e)
	require.NoError(t, err)

	b := runtest.NewBuilder(3, results.ExperimentInfo{
		Name:        e.Name,
		Question:    e.Question,
		Axes:        m.Axes,
		Explicit:    set,
		BuiltIn:     study.NewRun(e, m).Experiment.BuiltIn,
		Metric:      e.Metric,
		Repetitions: 12,
		DurationS:   1,
	})
	b.Run.Design = m.Design
	for _, v := range m.Variants {
		b.Run.Variants = append(b.Run.Variants, v.Variant)
		b.OpsPerS[v.ID] = opsPerS(v.Config)
		b.P50Ns[v.ID] = 0.9e9 * float64(v.Spec().Load.Clients) / b.OpsPerS[v.ID]
	}
	b.AddTrials()
	b.Run.Trials = slices.DeleteFunc(b.Run.Trials, func(t results.Trial) bool { return t.Kind == results.TrialProfile })
	histograms := map[string]*results.Histogram{}
	for i := range b.Run.Trials {
		trial := &b.Run.Trials[i]
		trial.AckedKeys = 1000
		trial.VerifiedKeys = 1000
		if histograms[trial.Variant] == nil {
			histograms[trial.Variant] = logNormalHistogram(time.Duration(b.P50Ns[trial.Variant]), 0.5)
		}
		trial.Histograms = map[string]*results.Histogram{results.AllOperations: histograms[trial.Variant]}
	}
	return b.Run
}

// simulateMixedSizes returns a run in which pacing cuts the p99 of small puts to a quarter.
func simulateMixedSizes(t *testing.T) *results.Run {
	t.Helper()
	run := simulateBuiltIn(t, "mixed-sizes-short", nil, func(map[string]string) float64 { return 400 })
	for i := range run.Trials {
		trial := &run.Trials[i]
		small, large := int64(48e6), int64(50e6)
		if run.Variant(trial.Variant).Config["chunking"] == "paced" {
			small, large = 12e6, 54e6
		}
		trial.Histograms = nil
		trial.Response["small"] = results.Latency{Count: 392, P99Ns: small + 1e3*int64(trial.Repetition)}
		trial.Response["large"] = results.Latency{Count: 8, P50Ns: large}
	}
	return run
}

func TestPageShowsTheMessagesOfThreeParts(t *testing.T) {
	o := saveOverview(t, t.TempDir(), BatchingID, AppendSizeID, MessageLimitID, MixedSizesID)
	rec := &recording.Recording{
		End: time.Second, Nodes: []uint64{1}, Requests: []recording.Request{{Class: "put", End: time.Second}},
	}
	for _, r := range o.Runs {
		require.NoError(t, rundir.WriteFile(filepath.Join(r.Dir, "messages.json.gz"), rec.Write))
		for i := range r.Run.Trials {
			r.Run.Trials[i].Recording = "messages.json.gz"
		}
	}
	var page, text strings.Builder
	require.NoError(t, o.Page().WriteHTML(&page))
	require.NoError(t, o.Digest().WriteText(&text))
	assert.Equal(t, 3, strings.Count(page.String(), "A typical put, on the same time scale"))
	assert.NotContains(t, text.String(), "A typical put")
}

// The page shows the overview's table, and links to the run's own tables.
func TestPercentilesAreThoseOfTheRun(t *testing.T) {
	r := saveOverview(t, t.TempDir(), ThroughputID).Runs[ThroughputID]
	v := busiestVariant(r)
	want := fmt.Sprintf("%.2f", v.Metrics[results.MetricP99].Center/1e6)
	assert.Equal(t, want, formatMilliseconds(v, results.MetricP99))
}

// The conditions of the rows must not crowd their latency out of the run's own table.
func TestThroughputRunShowsLatency(t *testing.T) {
	r := saveOverview(t, t.TempDir(), ThroughputID).Runs[ThroughputID]
	assert.Regexp(t, `variant .* p50 +p99`, page.Digest(r).Text())
}

func TestFitsNarrowTerminal(t *testing.T) {
	o := saveOverview(t, t.TempDir(), allParts...)
	texttest.CheckNarrow(t, o.Digest())
	for _, r := range o.Runs {
		texttest.CheckNarrow(t, page.Digest(r))
	}
}

// Rows with each of the three verdicts still leave room for the latency.
func TestTablesStayInOnePieceInNarrowTerminal(t *testing.T) {
	r := all.NewReport(BatchingID, simulateBatching(t, map[string]float64{"none": 5e3}))
	text := doc.Document{Intro: []doc.Block{presentBatching(r).tables[0]}, Compact: true}.TextFor(doc.MinTextWidth)
	assert.Regexp(t, `(?m)^  none .*avoid .* ms$`, text)
	assert.Regexp(t, `(?m)^  adaptive .*equivalent .* ms$`, text)
	assert.NotContains(t, text, "\n\n")
}

// The run's metric, the terminal's line and the profile's section agree.
func TestLeaderCPUHasOneValue(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID)
	r := o.Runs[ThroughputID]
	for _, trial := range r.Run.TrialsOf(busiestVariant(r).Variant.ID, results.TrialMeasured) {
		trial.Stages.Leader = 1
		trial.Processes = map[string]results.Process{"node1": {CPUS: 0.9}}
	}
	all.Analyze(r)
	want := findings.MetricStat(r, busiestVariant(r), results.MetricLeaderCPU).Value
	require.NotEmpty(t, want)
	assert.Contains(t, o.Digest().Text(), ": "+want+" per operation")
	assert.Contains(t, renderPage(t, o), "uses "+want+" of CPU time per op")
}

// simulateThroughput returns a run with stages, and with a profile of its busiest variant.
func simulateThroughput(t *testing.T, set map[string]string, opsPerS func(map[string]string) float64) *results.Run {
	t.Helper()
	run := simulateBuiltIn(t, "throughput", set, opsPerS)
	profiled := ""
	for _, v := range run.MeasuredVariants() {
		stages := runtest.Breakdown{0.2e6, 0, 0.3e6, 0.1e6, 4e6}
		if v.Config["storage"] == "wal" {
			stages[runtest.InDisk] = 2e6
		}
		if v.Config["op"] != "put" {
			continue
		}
		runtest.SetStages(run, v.ID, slices.Repeat([]runtest.Breakdown{stages}, run.Experiment.Repetitions)...)
		if v.Baseline {
			profiled = v.ID
		}
	}

	trial := *runtest.TrialsOf(run, profiled)[0]
	trial.Kind = results.TrialProfile
	dir := "pprof/" + profiled + "-baseline/leader"
	trial.Profiles = []string{dir + "/cpu.pb.gz"}
	trial.LeaderProfile = &results.CPUProfile{
		Dir:       dir,
		DurationS: 6,
		CPUS:      4,
		Samples:   400,
		Layers:    map[results.Layer]int64{results.LayerSyscalls: 240, results.LayerGRPC: 100, results.LayerRaft: 60},
		Functions: []results.ProfileFunction{{Name: "syscall.write", Flat: 240, Cumulative: 240}},
	}
	run.Trials = append(run.Trials, trial)
	return run
}

// simulateBatching returns a run whose strategies have the given throughput, or else 10k ops/s.
// Lingering loses under its light load.
func simulateBatching(t *testing.T, opsPerS map[string]float64) *results.Run {
	t.Helper()
	run := simulateBuiltIn(t, "batching-short", nil, func(c map[string]string) float64 {
		if c["clients"] == "2" {
			return map[string]float64{"greedy": 4e3, "linger": 2e3}[c["batching"]]
		}
		return cmp.Or(opsPerS[c["batching"]], 10e3)
	})
	for i := range run.Trials {
		run.Trials[i].Stages = &results.Stages{Leader: 1}
		run.Trials[i].Processes = map[string]results.Process{"node1": {CPUS: 0.9}}
	}
	return run
}

// simulateLimits returns a run on a link of 50 MB/s, which each unary RPC leaves idle for the given seconds.
func simulateLimits(t *testing.T, idle float64) *results.Run {
	t.Helper()
	return simulateBuiltIn(t, "message-limit-short", nil, func(c map[string]string) float64 {
		chunk := param.ChunkSize.In(c).Mean()
		seconds := chunk / 50e6
		if c["peer-transport"] == "unary" {
			seconds += idle
		}
		return chunk / seconds / param.ValueSize.In(c).Mean()
	})
}

// A part words its usual advice only if its run supports that.
func TestAdviceFollowsTheRun(t *testing.T) {
	equal := func(map[string]string) float64 { return 1000 }
	for _, tt := range []struct {
		part          string
		run           *results.Run
		want, wantNot string
	}{
		{part: BatchingID, run: simulateBatching(t, nil), want: "Use ", wantNot: "Batching cut"},
		{
			part: BatchingID, run: simulateBatching(t, map[string]float64{"none": 6e3, "linger": 15e3}),
			want: "With 64 clients: Use batching=linger linger=1ms", wantNot: "the default",
		},
		{part: ChunkSizeID, run: simulateThroughput(t, nil, equal), want: "several loads", wantNot: "ops/s"},
		{part: AppendSizeID, run: simulateBuiltIn(t, "append-size-short", nil, equal), want: "Use ", wantNot: "keep the"},
		{
			part: MessageLimitID, run: runtest.FailVariant(simulateLimits(t, 0.02), "v07", "node 1 has exited"),
			want: "Use ", wantNot: "default limit",
		},
		{part: MessageLimitID, run: simulateLimits(t, 0.002), want: "avoid", wantNot: "Send the chunks"},
		{
			part: MixedSizesID, run: runtest.FailVariant(simulateMixedSizes(t), "v02", "node 1 has exited"),
			want: "has exited", wantNot: "use chunking=paced",
		},
		{
			part: ChunkingID, run: runtest.FailVariant(simulateChunking(t), "v05", "node 1 has exited"),
			want: "failed", wantNot: "works under both",
		},
	} {
		o := &Overview{Runs: map[string]*report.Report{tt.part: all.NewReport(tt.part, tt.run)}}
		for _, text := range []string{strings.Join(strings.Fields(o.Digest().Text()), " "), renderPage(t, o)} {
			assert.Contains(t, text, tt.want, tt.part)
		}
		assert.NotContains(t, strings.Join(strings.Fields(o.Digest().Text()), " "), tt.wantNot, tt.part)
	}
}

// simulateAppendSizes returns a run whose throughput is proportional to the puts that share an fsync.
func simulateAppendSizes(t *testing.T) *results.Run {
	t.Helper()
	return simulateAppendSizesWith(t, nil)
}

// simulateAppendSizesWith is like simulateAppendSizes, with settings that the user gave.
func simulateAppendSizesWith(t *testing.T, set map[string]string) *results.Run {
	t.Helper()
	putsPerFsync := func(config map[string]string) float64 {
		entries := param.AppendSize.In(config).Mean() / entrySize
		if param.InflightMessages.In(config) == pipelined {
			return 128
		}
		return entries
	}
	return simulateBuiltIn(t, "append-size-short", set, func(c map[string]string) float64 { return 93 * putsPerFsync(c) })
}

// simulateChunking returns a run in which the strategies fail where the real ones do.
func simulateChunking(t *testing.T) *results.Run {
	t.Helper()
	run := simulateBuiltIn(t, "chunking-short", nil, func(map[string]string) float64 { return 1000 })
	for _, v := range run.MeasuredVariants() {
		var limit results.Limit
		switch strategy := v.Config["chunking"]; {
		case v.Config["value-size"] == "256KiB" && strategy != "fragment" && strategy != "paced":
			limit = results.Limit{Kind: results.LimitRejectsValues, Bytes: 65300}
		case strategy == "none" && v.Config["append-size"] == "16MiB":
			limit = results.Limit{Kind: results.LimitStalls, Bytes: 64 << 10, AppendSize: 32 << 10}
		default:
			continue
		}
		run = runtest.EditTrials(runtest.FailVariant(run, v.ID, "too large"), v.ID, func(t *results.Trial) {
			t.Limit = &limit
		})
	}
	return run
}

// The remedy for a stall is named only if it was seen to work.
func TestNamesAppendSizeThatAvoidsStall(t *testing.T) {
	r := saveOverview(t, t.TempDir(), ChunkingID).Runs[ChunkingID]
	table := chunkingTable(r)
	assert.Equal(t, []string{"none, append-size=32KiB", "works", "rejects values above 63.7 KiB"}, table.Rows[1])
	assert.Contains(t, presentChunking(r).reason, "append-size=32KiB prevented")

	r.Run = runtest.FailVariant(r.Run, "v02", "node 1 has exited")
	all.Analyze(r)
	table = chunkingTable(r)
	assert.Equal(t, "failed", table.Rows[1][1])
	assert.Empty(t, presentChunking(r).reason)
}

// The buffer pool is blamed only for a significant drop, and only if it is grpc-go's.
func TestExplainsCliff(t *testing.T) {
	r := saveOverview(t, t.TempDir(), ChunkSizeID).Runs[ChunkSizeID]
	c := &r.Summary.Curves[0]
	present := comparing(presentChunkSizes)
	assert.Contains(t, present(r).reason, "grpc-go's buffer pool")

	r.ComparisonOf(c.Points[2].Variant).Verdict = stats.Inconclusive
	assert.Empty(t, present(r).reason)

	r = saveOverviewWith(t, t.TempDir(), map[string]string{"codec": "zero-copy"}, ChunkSizeID).Runs[ChunkSizeID]
	assert.Empty(t, present(r).reason)
}

// Both the overview and the run's own table have the gain and its cost in one row.
func TestMixedSizesSideBySide(t *testing.T) {
	o := saveOverview(t, t.TempDir(), MixedSizesID)
	assert.Regexp(t, `paced +12 ms .* -75% .* 54 ms`, o.Digest().Text())
	ofRun := doc.Document{Sections: page.Sections(o.Runs[MixedSizesID])}
	assert.Regexp(t, `chunking=paced +12 ms .* 54 ms`, ofRun.Text())
}

// logNormalHistogram returns 2,000 evenly spaced quantiles of a log-normal distribution.
func logNormalHistogram(median time.Duration, sigma float64) *results.Histogram {
	const samples = 2000
	h := load.NewHistogram()
	for i := range samples {
		z := math.Sqrt2 * math.Erfinv(2*(float64(i)+0.5)/samples-1)
		h.Record(time.Duration(float64(median)*math.Exp(sigma*z)), 1)
	}
	return results.NewHistogram(h, 0)
}

// saveOverview saves an overview in root, of which only the named parts have run.
func saveOverview(t *testing.T, root string, parts ...string) *Overview {
	t.Helper()
	return saveOverviewWith(t, root, nil, parts...)
}

// saveOverviewWith is like saveOverview, with settings that the user gave.
func saveOverviewWith(t *testing.T, root string, set map[string]string, parts ...string) *Overview {
	t.Helper()
	factors := map[string]float64{
		"calls=batched": 3.15, "op=get": 1.3, "storage=wal": 0.7, "topology=in-process": 1.2,
	}
	smallValues := func(config map[string]string) float64 {
		clients := param.Clients.In(config).Mean()
		opsPerS := 60e3 * clients / (clients + 16)
		for name, value := range config {
			if factor, ok := factors[name+"="+value]; ok {
				opsPerS *= factor
			}
		}
		return opsPerS
	}
	largeValues := func(config map[string]string) float64 {
		chunks := param.ValueSize.In(config).Mean() / param.ChunkSize.In(config).Mean()
		cliff := map[string]float64{"64KiB": 0.008}
		return 1 / (0.02 + 2e-5*chunks + cliff[config["chunk-size"]])
	}
	runs := map[string]func() *results.Run{
		ThroughputID:   func() *results.Run { return simulateThroughput(t, set, smallValues) },
		BatchingID:     func() *results.Run { return simulateBatching(t, map[string]float64{"none": 6e3}) },
		AppendSizeID:   func() *results.Run { return simulateAppendSizes(t) },
		MessageLimitID: func() *results.Run { return simulateLimits(t, 0.02) },
		ChunkingID:     func() *results.Run { return simulateChunking(t) },
		ChunkSizeID:    func() *results.Run { return simulateBuiltIn(t, "chunk-size-short", set, largeValues) },
		MixedSizesID:   func() *results.Run { return simulateMixedSizes(t) },
	}

	dir := filepath.Join(root, "20261123-103000-overview-1f0c")
	var plan []rundir.OverviewPart
	for _, id := range allParts {
		plan = append(plan, rundir.OverviewPart{Dir: id})
	}
	require.NoError(t, rundir.CreateOverview(dir, plan...))
	for _, part := range parts {
		runtest.Save(t, filepath.Join(dir, part), runs[part]())
	}
	o, err := Load(dir)
	require.NoError(t, err)
	require.NoError(t, o.Save())
	return o
}

var allParts = []string{ThroughputID, BatchingID, AppendSizeID, ChunkingID, MessageLimitID, ChunkSizeID, MixedSizesID}

func renderPage(t *testing.T, o *Overview) string {
	t.Helper()
	var b strings.Builder
	require.NoError(t, o.Page().WriteHTML(&b))
	return b.String()
}

func assertIsBrief(t *testing.T, text string) {
	t.Helper()
	assert.LessOrEqual(t, strings.Count(text, "\n"), 145, text)
	for line := range strings.SplitSeq(text, "\n") {
		assert.LessOrEqual(t, utf8.RuneCountInString(line), 100, line)
	}
}

func TestDigest(t *testing.T) {
	path, err := filepath.Abs(filepath.Join("testdata", "overview"))
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	o := saveOverview(t, "profiles", allParts...)
	assert.Contains(t, o.Digest().Text(), "Report   profiles/20261123-103000-overview-1f0c/report.html\n")

	require.NoError(t, rundir.LinkLatest(o.Dir))
	text := o.Digest().Text()
	assertIsBrief(t, text)
	golden.Check(t, path+".txt", text)
	var markdown strings.Builder
	require.NoError(t, o.Digest().WriteMarkdown(&markdown))
	golden.Check(t, path+".md", markdown.String())
}

// The page leads with the key results and the summary. Each part follows with its table, advice and chart.
func TestPage(t *testing.T) {
	page := html.UnescapeString(renderPage(t, saveOverview(t, t.TempDir(), allParts...)))
	rest := page
	for _, want := range []string{
		"Median latency (p50)", ">Summary<",
		"Throughput and latency (in real time)", "topology=in-process<", "Latency: put, 8 clients, WAL, 1 ms RTT",
		"Where a write's time goes", `href="throughput/report.html"`,
		"Batching (in real time)", ">adaptive<", "Batching cut", "Throughput with 64 clients",
		"Append size on a slow disk (simulated)", ">pipelined, 1 entry<", ">one at a time, 128 entries<",
		"keep the appends pipelined", "Throughput by append size",
		"stalls on appends above 64KiB",
		"Message-size limit (simulated)", ">stream, 32KiB<", "Send the chunks on a stream", "Throughput by size limit",
		"Chunk size (in real time)", ">1MiB (default)<", "grpc-go's buffer pool", "Throughput by chunk size", ">default<",
		"Mixed value sizes (simulated)", ">paced<",
		"Where the leader's CPU time goes with 256 B values",
		"throughput/pprof/v03-baseline/leader/cpu.pb.gz",
	} {
		var found bool
		_, rest, found = strings.Cut(rest, want)
		require.True(t, found, "%q is missing or out of order", want)
	}
	for _, part := range Parts {
		assert.Equal(t, 1, strings.Count(page, ">"+part.title+" ("), part.title)
	}
	assert.Equal(t, 1, strings.Count(page, "Send the chunks on a stream"))
	assert.Equal(t, 5, strings.Count(page, "<figure"))
	assert.NotRegexp(t, `<script|<link|src=|href="(https?:)?//`, page)
}

// No load has both the latency and the throughput that lead the page.
func TestLargeFiguresHaveTheOtherFigureOfTheirLoad(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID)
	r := o.Runs[ThroughputID]
	large := leadingStats(o)
	require.Len(t, large, 2)
	assert.Equal(t, "put, 8 clients, WAL, 1 ms RTT", large[0].Detail)
	assert.Contains(t, unwrapped(large[0].Subject), "at "+value(r.Variant("v01"), results.MetricThroughput))
	assert.Equal(t, "put, 256 clients, in-memory log, loopback", large[1].Detail)
	assert.Contains(t, unwrapped(large[1].Subject), "p50 "+formatMilliseconds(r.Variant("v03"), results.MetricP50))
}

// A phone has room for the name of a row and three numbers.
func TestFirstTableOfThePageLeadsWithResults(t *testing.T) {
	table := fullThroughputTable(saveOverview(t, t.TempDir(), ThroughputID).Runs[ThroughputID])
	assert.Equal(t, []string{"load", "ops/s", "p50 ms", "p99 ms"}, table.Headings()[:4])
	names := map[string]bool{}
	for _, row := range table.Rows {
		names[row[0]] = true
	}
	assert.Len(t, names, 7, "each row has its own name")
}

// A phone has no room for the column with the advice, so the name of each row repeats it.
func TestPageHasTheAdviceBelowEachName(t *testing.T) {
	page := renderPage(t, saveOverview(t, t.TempDir(), BatchingID, MixedSizesID))
	assert.Contains(t, page, `>none<b class="verdict">avoid</b></th>`)
	assert.Contains(t, page, `>paced<b class="verdict">use</b></th>`)
}

// Each row differs from its neighbors in one setting, so neither is blamed for the cost of the other.
func TestAppendSizesAreTwoLinesOfThreeSizes(t *testing.T) {
	r := all.NewReport(AppendSizeID, simulateAppendSizes(t))
	assert.ElementsMatch(t, []string{"inflight-messages", "append-size"}, r.Run.Experiment.Axes)
	defaults := experiment.DefaultSettings(nil)
	assert.Equal(t, pipelined.Value, defaults.Get(pipelined.Name))

	plot := comparing(presentAppendSizes)(r).chart
	require.Len(t, plot.Series, 2)
	for _, line := range plot.Series {
		assert.Len(t, line.Points, 3, line.Name)
	}
}

func TestOmitsIntervalsThatSayNothing(t *testing.T) {
	text := saveOverview(t, t.TempDir(), MessageLimitID, MixedSizesID).Digest().Text()
	assert.Regexp(t, `one RPC per chunk, 32KiB .* -97% +avoid`, text)
	assert.Regexp(t, `stream, 32KiB .* equivalent +within \d% +use`, text)
	assert.Regexp(t, `small puts, p99 +change +advice +large puts`, text)
}

// However noisy the machine is, the warnings don't push the results off the screen.
func TestWithManyWarnings(t *testing.T) {
	t.Chdir(t.TempDir())
	o := saveOverview(t, "profiles", allParts...)
	require.NoError(t, rundir.LinkLatest(o.Dir))
	for _, r := range o.Reports() {
		r.Summary.Warnings = nil
	}
	for i := range 30 {
		warning := warning.TargetNote.New("note", "problem "+strconv.Itoa(i))
		o.Runs[BatchingID].Summary.Warnings = append(o.Runs[BatchingID].Summary.Warnings, warning)
	}

	text := o.Digest().Text()
	assertIsBrief(t, text)
	shown := strings.Count(text, "! problem")
	assert.Positive(t, shown)
	assert.Contains(t, text, fmt.Sprintf("! The HTML report has %d more warnings", 30-shown))
	assert.Contains(t, renderPage(t, o), "batching-short: problem 29")
}

func TestMergesWarnings(t *testing.T) {
	warnedOf := func(experiment string, messages ...string) *report.Report {
		r := &report.Report{Run: &results.Run{Experiment: results.ExperimentInfo{Name: experiment}}}
		for _, message := range messages {
			r.Summary.Warnings = append(r.Summary.Warnings, warning.TargetNote.New("note", message))
		}
		return r
	}
	reports := []*report.Report{
		warnedOf("first", "common", "rare"), warnedOf("second", "common"), warnedOf("third", "rare", "common"),
	}
	assert.Equal(t, []string{"common", "first, third: rare"}, warnings(reports, true))
}

func TestFlagsShortProfile(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID)
	o.Runs[ThroughputID].Run.TrialsOf("v03", results.TrialProfile)[0].LeaderProfile.Samples = 250
	all.Analyze(o.Runs[ThroughputID])
	assert.Contains(t, o.Digest().Text(), "(only 250 samples)")
}

// The overview words the result of its run, whether or not that has a good size.
func TestChunkSizesFollowTheResult(t *testing.T) {
	r := saveOverview(t, t.TempDir(), ChunkSizeID).Runs[ChunkSizeID]
	defaults := experiment.DefaultSettings(nil)
	baseline := r.Run.Variant(r.Answer.Results[0].Baseline)
	require.Equal(t, defaults.Node.Effective().ChunkSize.String(), baseline.Params["chunk-size"])
	r.Run.Trials = slices.DeleteFunc(r.Run.Trials, func(t results.Trial) bool {
		return r.Run.Variant(t.Variant).Role == results.RoleAA
	})

	for _, tt := range []struct {
		speeds [5]float64 // by size
		noise  float64    // of 32KiB
		want   string
	}{
		{speeds: [5]float64{5, 10, 7, 8, 10}, want: "Use chunk-size=1MiB or 32KiB. With 1MiB, throughput is 2.0x"},
		{speeds: [5]float64{5, 13, 13, 10, 10}, want: "Use chunk-size=32KiB or 64KiB. With 32KiB, throughput is 30%"},
		{speeds: [5]float64{1, 10, 2, 2, 10}, noise: 0.2, want: "chunk-size=1MiB and 32KiB were fastest; avoid 4KiB"},
		{speeds: [5]float64{10, 10, 10, 10, 10}, noise: 0.2, want: "Inconclusive"},
	} {
		for i, v := range r.Run.MeasuredVariants() {
			for _, trial := range runtest.TrialsOf(r.Run, v.ID) {
				trial.BytesPerS = 1e7 * tt.speeds[i]
				if i == 1 {
					trial.BytesPerS *= 1 + tt.noise*float64(2*(trial.Repetition%2)-1)
				}
			}
		}
		all.Analyze(r)
		for _, text := range []string{r.Findings.Results[0].Text, comparing(presentChunkSizes)(r).advice} {
			assert.True(t, strings.HasPrefix(text, tt.want), text)
		}
	}
}

func TestShowsViolations(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ChunkSizeID, ThroughputID)
	o.Runs[ChunkSizeID].Run.Trials[0].Violations = []string{"key k1 was lost"}
	for _, output := range []string{o.Digest().Text(), renderPage(t, o)} {
		assert.Regexp(t, `key\s+k1\s+was\s+lost`, output)
		assert.NotContains(t, output, "0 lost")
	}
}

// The line about the leader's CPU time names only the load, so it must be about the defaults.
func TestWithoutProfileOfBaseline(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID)
	total, _ := leaderCPU(o.Runs[ThroughputID])
	require.NotEmpty(t, total)

	o.Runs[ThroughputID].Run.TrialsOf("v03", results.TrialProfile)[0].Variant = "v04"
	all.Analyze(o.Runs[ThroughputID])
	total, _ = leaderCPU(o.Runs[ThroughputID])
	assert.Empty(t, total)
}

func TestInterruptedOverview(t *testing.T) {
	o := saveOverview(t, t.TempDir(), ThroughputID)
	o.Runs[ThroughputID].Run.Complete = false
	o.Runs[ThroughputID].Run.Trials = o.Runs[ThroughputID].Run.Trials[1:3]
	o.Runs[ThroughputID].Run.TrialsCompleted = 2
	all.Analyze(o.Runs[ThroughputID])
	for _, output := range []string{o.Digest().Text(), renderPage(t, o)} {
		assert.Contains(t, output, "INCOMPLETE: no results for batching, append-size, chunking, message-limit")
		assert.Contains(t, output, "The results cover 2 of")
	}
}

// The rows of a histogram cover all requests, however narrow or wide the distribution is.
func TestHistogramTable(t *testing.T) {
	for _, test := range []struct {
		median time.Duration
		sigma  float64
		want   string // one of the rows
	}{
		{median: 2 * time.Millisecond, sigma: math.Ln2 / 2, want: "2–4 ms 47.6"}, // two standard deviations
		{median: 3 * time.Millisecond, sigma: 0, want: "≥ 2 ms 100.00%"},
		{median: 5 * time.Microsecond, sigma: 0.1, want: "< 0.0156 ms 100.00%"},
		{median: 250 * time.Microsecond, sigma: 0.3, want: "0.25–0.5 ms 48.9"},
		{median: 8 * time.Millisecond, sigma: 2, want: "8–64 ms 35.0"},
	} {
		table := tables.Histogram(&answer.VariantSummary{Latency: logNormalHistogram(test.median, test.sigma)})
		assert.LessOrEqual(t, len(table.Rows), 8)
		assert.Equal(t, "100.00%", table.Rows[len(table.Rows)-1][2])
		words := strings.Fields(doc.Document{Intro: []doc.Block{table}}.Text())
		assert.Contains(t, strings.Join(words, " "), test.want)
	}
	assert.Empty(t, tables.Histogram(&answer.VariantSummary{}).Rows)
}

// What has been printed after one part is the beginning of what is printed after the next.
func TestProgressOnlyGrows(t *testing.T) {
	whole := saveOverview(t, t.TempDir(), allParts...)
	o := &Overview{Dir: whole.Dir, Plan: whole.Plan, Runs: map[string]*report.Report{}}
	printed := ""
	for _, id := range allParts {
		o.Runs[id] = whole.Runs[id]
		o.Runs[id].Summary.Warnings = warning.List{warning.TargetNote.New("note", "in every part")}
		added, grows := strings.CutPrefix(o.Progress().Text(), printed)
		require.True(t, grows && added != "", id)
		printed += added
	}
	assert.True(t, strings.HasPrefix(whole.Digest().Text(), printed))
	assert.Equal(t, 1, strings.Count(printed, "in every part"))
}

func TestTitlesFollowTheSettings(t *testing.T) {
	set := map[string]string{
		"storage": "wal", "sync": "never", "nodes": "5", "value-size": "3MiB", "clients": "4", "link-delay": "10ms",
	}
	o := saveOverviewWith(t, t.TempDir(), set, ThroughputID, ChunkSizeID)
	for _, output := range []string{o.Digest().Text(), renderPage(t, o)} {
		for _, want := range []string{"5 nodes", "WAL without fsync, 20 ms RTT", "link-delay=10ms", "3MiB values"} {
			assert.Contains(t, output, want)
		}
		assert.Empty(t, regexp.MustCompile(`in-memory log|, loopback|256 B|(,| and) fsync`).FindString(output))
	}
}

// Against a noisy baseline, the rows of both the winner and a loser are inconclusive, so the advice needs a figure.
func TestAdviceQuotesALossThatTheTableDoesNotShow(t *testing.T) {
	run := simulateBuiltIn(t, "chunk-size-short", nil, func(c map[string]string) float64 {
		return 50 + map[string]float64{"32KiB": 7, "64KiB": -7}[c["chunk-size"]]
	})
	quiet := comparisonsOf(all.NewReport(ChunkSizeID, run))[0]
	assert.NotContains(t, fmt.Sprint(presentChunkSizes(quiet).tables), " vs ")

	noisy := comparisonsOf(all.NewReport(ChunkSizeID, disturb(run, quiet.baseline.Variant.ID, 1, 0.8)))[0]
	assert.Regexp(t, `256KiB [^\]]+\] avoid \(-\d+% vs 32KiB\)`, fmt.Sprint(presentChunkSizes(noisy).tables))
}
