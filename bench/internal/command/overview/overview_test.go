package overview

import (
	"cmp"
	"html"
	"math"
	"math/rand/v2"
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
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
	"raftlab/bench/internal/testsupport/texttest"
)

// The IDs of the parts.
const (
	throughputID   = "throughput"
	batchingID     = "batching"
	messageLimitID = "message-limit"
	chunkingID     = "chunking"
	chunkSizeID    = "chunk-size"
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
		Columns:     e.Columns,
		Reasons:     e.Reasons(),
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

// overviewOf returns an overview that has only one part.
func overviewOf(part string, run *results.Run) *Overview {
	return overviewOfReport(part, all.NewReport(part, run))
}

func overviewOfReport(part string, r *report.Report) *Overview {
	return &Overview{Plan: []rundir.OverviewPart{{Dir: part}}, Runs: map[string]*report.Report{part: r}}
}

func TestPageShowsTheMessagesOfSimulatedParts(t *testing.T) {
	o := saveOverview(t, t.TempDir(), batchingID, messageLimitID, chunkingID)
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
	assert.Equal(t, 2, strings.Count(page.String(), "<summary>The messages of one write"))
	assert.NotContains(t, text.String(), "A typical put")
}

// The conditions of the rows must not crowd their latency out of the run's own table.
func TestThroughputRunShowsLatency(t *testing.T) {
	r := saveOverview(t, t.TempDir(), throughputID).Runs[throughputID]
	assert.Regexp(t, ` p50 +p99`, page.Digest(r).Text())
}

func TestFitsNarrowTerminal(t *testing.T) {
	o := saveOverview(t, t.TempDir(), allParts...)
	texttest.CheckNarrow(t, o.Digest())
	for _, r := range o.Runs {
		texttest.CheckNarrow(t, page.Digest(r))
	}
}

// The run's metric and the profile's section agree.
func TestLeaderCPUHasOneValue(t *testing.T) {
	o := saveOverview(t, t.TempDir(), throughputID)
	r := o.Runs[throughputID]
	busiestID := leadVariant(r).Variant.ID
	for _, trial := range r.Run.TrialsOf(busiestID, results.TrialMeasured) {
		trial.Stages.Leader = 1
		trial.Processes = map[string]results.Process{"node1": {CPUS: 0.9}}
	}
	all.Analyze(r)
	want := findings.MetricStat(r, r.Variant(busiestID), results.MetricLeaderCPU).Value
	require.NotEmpty(t, want)
	assert.Contains(t, renderPage(t, o), "uses "+want+" of CPU time per op")
}

// simulateThroughput returns a run with stages, and with a profile of its busiest variant.
func simulateThroughput(t *testing.T, set map[string]string, opsPerS func(map[string]string) float64) *results.Run {
	t.Helper()
	run := simulateBuiltIn(t, "throughput-short", set, opsPerS)
	profiled := ""
	for _, v := range run.MeasuredVariants() {
		stages := runtest.Breakdown{0.2e6, 0, 0.3e6, 0.1e6, 4e6}
		if v.Config["storage"] == "wal" {
			stages[runtest.InDisk] = 2e6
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

// simulateLimits returns a run on a link of 10 MB/s, which each unary RPC leaves idle for the given seconds.
func simulateLimits(t *testing.T, idle float64) *results.Run {
	t.Helper()
	return simulateBuiltIn(t, "message-limit-short", nil, func(c map[string]string) float64 {
		chunk := param.ChunkSize.In(c).Mean()
		seconds := chunk / 10e6
		if c["peer-transport"] == "unary" {
			seconds += idle
		}
		return chunk / seconds / param.ValueSize.In(c).Mean()
	})
}

// simulateAppendSizes returns a run whose throughput is proportional to the puts that share an fsync.
func simulateAppendSizes(t *testing.T) *results.Run {
	t.Helper()
	putsPerFsync := func(config map[string]string) float64 {
		if config["inflight-messages"] == "1" {
			return min(128, param.AppendSize.In(config).Mean()/305)
		}
		return 128
	}
	return simulateBuiltIn(t, "append-size-short", nil, func(c map[string]string) float64 { return 93 * putsPerFsync(c) })
}

// simulateChunking returns a run in which the strategies fail where the real ones do, and in which pacing gives
// small puts the given p99 in place of 48 ms.
func simulateChunking(t *testing.T, pacedP99 time.Duration) *results.Run {
	t.Helper()
	run := simulateBuiltIn(t, "chunking-short", nil, func(map[string]string) float64 { return 400 })
	for _, v := range run.MeasuredVariants() {
		strategy := v.Config["chunking"]
		switch {
		case v.Rate() > 0:
			small := map[string]time.Duration{"fragment": 48 * time.Millisecond, "paced": pacedP99}[strategy]
			runtest.EditTrials(run, v.ID, func(t *results.Trial) {
				t.Histograms = nil
				t.Response["small"] = results.Latency{Count: 392, P99Ns: int64(small) + 1e3*int64(t.Repetition)}
				t.Response["large"] = results.Latency{Count: 8, P50Ns: 50e6}
			})
		case strategy != "fragment" && strategy != "paced":
			run = runtest.EditTrials(runtest.FailVariant(run, v.ID, "too large"), v.ID, func(t *results.Trial) {
				t.Limit = &results.Limit{Kind: results.LimitRejectsValues, Bytes: 32500}
			})
		}
	}
	return run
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
		"calls=batched": 3.15, "storage=wal": 0.7, "topology=in-process": 1.2,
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
		throughputID:   func() *results.Run { return simulateThroughput(t, set, smallValues) },
		batchingID:     func() *results.Run { return simulateBatching(t, map[string]float64{"none": 6e3}) },
		messageLimitID: func() *results.Run { return simulateLimits(t, 0.02) },
		chunkingID:     func() *results.Run { return simulateChunking(t, 12*time.Millisecond) },
		chunkSizeID:    func() *results.Run { return simulateBuiltIn(t, "chunk-size-short", set, largeValues) },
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

var allParts = []string{throughputID, batchingID, messageLimitID, chunkingID, chunkSizeID}

func renderPage(t *testing.T, o *Overview) string {
	t.Helper()
	return reporttest.Render(t, o.Page().WriteHTML)
}

func assertIsBrief(t *testing.T, text string) {
	t.Helper()
	assert.LessOrEqual(t, strings.Count(text, "\n"), 70, text)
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
	require.NoError(t, o.Markdown().WriteMarkdown(&markdown))
	golden.Check(t, path+".md", markdown.String())
}

// The page opens with the figures of one load, and then has each conclusion beside its chart.
func TestPage(t *testing.T) {
	page := html.UnescapeString(renderPage(t, saveOverview(t, t.TempDir(), allParts...)))
	rest := page
	for _, want := range []string{
		">Throughput<", ">256 clients<", "p50 latency", ">256 clients<", "p99 latency", ">256 clients<",
		`id="throughput"`, `href="throughput/report.html"`, "<figure", "in-process",
		`id="batching"`, "its own proposal", "<figure", "keys=1000", ">linger<",
		`id="message-limit"`, "simulated", "waits a round trip", "<figure",
		`id="chunking"`, "reject values", "share a slow link", "<figure", "large-p50", ">paced<",
		`id="chunk-size"`, "buffer pool", "<figure", ">1MiB<",
		"Latency histogram", "Where a write's time goes",
		"Where the leader's CPU time goes with 256 B values",
		"throughput/pprof/v02-baseline/leader/cpu.pb.gz",
	} {
		var found bool
		_, rest, found = strings.Cut(rest, want)
		require.True(t, found, "%q is missing or out of order", want)
	}
	assert.NotRegexp(t, `<script|<link|src=|href="(https?:)?//`, page)
}

// A phone has no room for the column with the advice, so the name of each row repeats it.
func TestPageHasTheAdviceBelowEachName(t *testing.T) {
	page := renderPage(t, saveOverview(t, t.TempDir(), batchingID, chunkingID))
	assert.Contains(t, page, `>none<b class="verdict">avoid</b></th>`)
	assert.Contains(t, page, `>paced<b class="verdict">use</b></th>`)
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
		o.Runs[batchingID].Summary.Warnings = append(o.Runs[batchingID].Summary.Warnings, warning)
	}

	o.Runs[chunkSizeID].Summary.Warnings.Add(warning.BusyMachine.New())
	lead := leadVariant(o.Runs[throughputID])
	lead.Latency = logNormalHistogram(5*time.Millisecond, 0.75)
	require.Len(t, tables.Histogram(lead).Rows, 8, "no histogram has more rows")

	text := o.Digest().Text()
	assertIsBrief(t, text)
	assert.Contains(t, text, "!  batching-short: problem 0 (the report has 29 more warnings)")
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

// The overview words the result of its run, whether or not that has a good size.
func TestChunkSizesFollowTheResult(t *testing.T) {
	r := saveOverview(t, t.TempDir(), chunkSizeID).Runs[chunkSizeID]
	defaults := experiment.DefaultSettings(nil)
	baseline := r.Run.Variant(r.Answer.Results[0].Baseline)
	require.Equal(t, defaults.Node.Effective().ChunkSize.String(), baseline.Params["chunk-size"])
	r.Run.Trials = slices.DeleteFunc(r.Run.Trials, func(t results.Trial) bool {
		return r.Run.Variant(t.Variant).Role == results.RoleAA
	})

	for _, tt := range []struct {
		speeds [4]float64 // by size
		noise  float64    // of 32KiB
		want   string
	}{
		{speeds: [4]float64{5, 10, 10, 10}, want: "Keep chunk-size=1MiB. With 4KiB, throughput is 50% lower."},
		{speeds: [4]float64{5, 10, 7, 10}, want: "Keep chunk-size=1MiB. With 64KiB, throughput is 30% lower. The buffer"},
		{speeds: [4]float64{5, 13, 13, 10}, want: "Use chunk-size=32KiB. Its throughput is 30% higher than with 1MiB."},
		{speeds: [4]float64{1, 10, 2, 10}, noise: 0.2, want: "Keep chunk-size=1MiB: nothing was shown to beat it."},
		{speeds: [4]float64{10, 10, 10, 10}, noise: 0.2, want: "Inconclusive"},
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
		assert.Contains(t, unwrapped(overviewOfReport(chunkSizeID, r).Digest().Text()), "=> "+tt.want)
	}
}

func TestShowsViolations(t *testing.T) {
	o := saveOverview(t, t.TempDir(), chunkSizeID, throughputID)
	o.Runs[chunkSizeID].Run.Trials[0].Violations = []string{"key k1 was lost"}
	for _, output := range []string{o.Digest().Text(), renderPage(t, o)} {
		assert.Regexp(t, `key\s+k1\s+was\s+lost`, output)
		assert.NotContains(t, output, "0 lost")
	}
}

func TestInterruptedOverview(t *testing.T) {
	o := saveOverview(t, t.TempDir(), throughputID)
	o.Runs[throughputID].Run.Complete = false
	o.Runs[throughputID].Run.Trials = o.Runs[throughputID].Run.Trials[1:3]
	o.Runs[throughputID].Run.TrialsCompleted = 2
	all.Analyze(o.Runs[throughputID])
	for _, output := range []string{o.Digest().Text(), renderPage(t, o)} {
		assert.Contains(t, output, "INCOMPLETE: no results for batching, message-limit, chunking")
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
		added, grows := strings.CutPrefix(o.Progress().Text(), printed)
		require.True(t, grows && added != "", id)
		printed += added
	}
	assert.True(t, strings.HasPrefix(whole.Digest().Text(), printed))
}

// A part gives the reason of its experiment only if the run has the advice that it explains, and only if the
// conclusion names its variant.
func TestReasonsFollowTheRun(t *testing.T) {
	equal := func(map[string]string) float64 { return 1000 }
	cliff := func(c map[string]string) float64 { return 1000 - map[string]float64{"64KiB": 300}[c["chunk-size"]] }
	cliffAnd := func(size string, change float64) func(map[string]string) float64 {
		return func(c map[string]string) float64 { return cliff(c) + map[string]float64{size: change}[c["chunk-size"]] }
	}
	sizes := func(set map[string]string, opsPerS func(map[string]string) float64) *results.Run {
		return simulateBuiltIn(t, "chunk-size-short", set, opsPerS)
	}
	smallAppendsLose := func(c map[string]string) float64 { return min(1e4, param.AppendSize.In(c).Mean()) }
	for _, tt := range []struct {
		reason string
		holds  *results.Run
		fails  []*results.Run
	}{
		{
			reason: "buffer pool", holds: sizes(nil, cliff),
			fails: []*results.Run{sizes(nil, equal), sizes(map[string]string{"codec": "zero-copy"}, cliff)},
		},
		{
			reason: "buffer pool", holds: sizes(nil, cliffAnd("4KiB", -500)),
			fails: []*results.Run{sizes(nil, cliffAnd("32KiB", 500))},
		},
		{
			reason: "share an fsync", holds: simulateAppendSizes(t),
			fails: []*results.Run{simulateBuiltIn(t, "append-size-short", nil, smallAppendsLose)},
		},
		{
			reason: "waits a round trip", holds: simulateLimits(t, 0.02),
			fails: []*results.Run{runtest.FailVariant(simulateLimits(t, 0.02), "v03", "node 1 has exited")},
		},
		{
			reason: "cannot split a value", holds: simulateChunking(t, 12*time.Millisecond),
			fails: []*results.Run{simulateBuiltIn(t, "chunking-short", nil, equal)},
		},
	} {
		assert.Contains(t, unwrapped(overviewOf("x", tt.holds).Digest().Text()), tt.reason)
		for _, run := range tt.fails {
			assert.NotContains(t, unwrapped(overviewOf("x", run).Digest().Text()), tt.reason)
		}
	}
}

// Each setting has one conclusion, whatever its loads show, and a run of its own has the same one.
func TestBarsNameOnlyACommonValueSize(t *testing.T) {
	run := simulateBuiltIn(t, "chunk-size-short", nil, func(map[string]string) float64 { return 1000 })
	assert.Equal(t, "2 MiB values", scalesOf(all.NewReport("x", run))[0].load)
	run.Variants[1].Config["value-size"] = "4KiB"
	assert.Empty(t, scalesOf(all.NewReport("x", run))[0].load)
}

func TestEachSettingHasOneConclusion(t *testing.T) {
	equal := simulateBuiltIn(t, "batching-short", nil, func(map[string]string) float64 { return 1000 })
	for _, tt := range []struct {
		run  *results.Run
		want string
	}{
		{
			run: simulateChunking(t, 12*time.Millisecond),
			want: `^Keep chunking=fragment: .* Use chunking=paced if small writes share a slow link with large ones\. ` +
				`Its small-request p99 latency is 75% lower`,
		},
		{
			run:  simulateChunking(t, 48*time.Millisecond),
			want: `^Keep chunking=fragment: .* The choice is the same if small writes share a slow link with large ones\.$`,
		},
		{
			run:  simulateLimits(t, 0.02),
			want: `^Keep max-message-size=4MiB: .* Avoid max-message-size=32KiB if each chunk is an RPC of its own\.`,
		},
		{
			run:  simulateBatching(t, map[string]float64{"none": 6e3}),
			want: `^Keep batching=greedy\. With none, .* Avoid batching=linger if few clients are active\.`,
		},
		{
			run:  simulateBatching(t, map[string]float64{"linger": 15e3}),
			want: `^Use batching=linger\. .* Keep batching=greedy if few clients are active\. With linger, .* 50% lower`,
		},
		{
			run:  disturb(equal, equal.Design.Groups[1].Variants[1], 1, 0.8),
			want: `^Keep batching=greedy: .* There is no advice if few clients are active\.$`,
		},
	} {
		o := overviewOf("x", tt.run)
		conclusions := o.Runs["x"].Conclusions()
		require.Len(t, conclusions, 1)
		assert.Regexp(t, tt.want, conclusions[0].String())
		for _, text := range []string{o.Digest().Text(), page.Digest(o.Runs["x"]).Text()} {
			assert.Equal(t, 1, strings.Count(text, "=>"), text)
			assert.Contains(t, unwrapped(text), "=> "+conclusions[0].String())
		}
	}
}

// No part advises on the setting of another, and what it says to keep is the default.
func TestEachPartKeepsTheDefaultOfItsOwnSetting(t *testing.T) {
	defaults := experiment.DefaultSettings(nil)
	defaults.Node = defaults.Node.Effective()
	text := unwrapped(saveOverview(t, t.TempDir(), allParts...).Digest().Text())
	var settings []string
	for _, match := range regexp.MustCompile(`Keep ([^.:]+)`).FindAllStringSubmatch(text, -1) {
		name, value, _ := strings.Cut(match[1], "=")
		assert.Equal(t, defaults.Get(name), value, name)
		settings = append(settings, name)
	}
	assert.Equal(t, []string{"batching", "max-message-size", "chunking", "chunk-size"}, settings)
}

// A row has its bar even if its value is only a range, or the terminal is narrow.
func TestEachRowHasItsBar(t *testing.T) {
	o := saveOverview(t, t.TempDir(), allParts...)
	noisy := o.Runs[throughputID]
	for i, trial := range runtest.TrialsOf(noisy.Run, "v03") {
		trial.OpsPerS *= math.Pow(8, float64(i%2))
	}
	all.Analyze(noisy)
	require.True(t, noisy.Variant("v03").Metrics[results.MetricThroughput].Scattered)

	bar := regexp.MustCompile(`[▏▎▍▌▋▊▉█]+`)
	for id, r := range o.Runs {
		working := len(report.WorkingVariants(r))
		for _, width := range []int{0, doc.MinTextWidth} {
			text := doc.Document{Intro: []doc.Block{smallTable(r)}}.TextFor(width)
			assert.Len(t, bar.FindAllString(text, -1), working, text)
		}
		assert.Equal(t, working, strings.Count(renderPage(t, overviewOfReport(id, r)), `<span class="bar" `), id)
	}
}

func TestIntervalsFromTwoRepetitionsNameTheirSlices(t *testing.T) {
	o := overviewOf("x", studytest.Simulate(t, studytest.LoadExperiment(t, "chunk-size-short"), 1))
	assert.Contains(t, o.Digest().Text(), "95% CI from slices")
	for _, text := range []string{renderPage(t, o), page.Digest(o.Runs["x"]).Text()} {
		assert.Contains(t, unwrapped(text), "the intervals come from their time slices")
	}
	assert.NotContains(t, saveOverview(t, t.TempDir(), chunkSizeID).Digest().Text(), "slices", "it has 12 repetitions")
}

func TestConditionsFollowTheSettings(t *testing.T) {
	set := map[string]string{
		"storage": "wal", "sync": "never", "nodes": "5", "value-size": "3MiB", "clients": "4", "link-delay": "10ms",
	}
	o := saveOverviewWith(t, t.TempDir(), set, throughputID, chunkSizeID)
	for _, output := range []string{o.Digest().Text(), renderPage(t, o)} {
		for name, value := range set {
			assert.Contains(t, output, name+"="+value)
		}
		assert.NotRegexp(t, `storage=memory|loopback|256 ?B`, output)
	}
}

// Against a noisy baseline, the rows of both the winner and a loser are inconclusive, so the advice needs a figure.
func TestAdviceQuotesALossThatTheTableDoesNotShow(t *testing.T) {
	run := simulateBuiltIn(t, "chunk-size-short", nil, func(c map[string]string) float64 {
		return 50 + map[string]float64{"32KiB": 7, "64KiB": -7}[c["chunk-size"]]
	})
	assert.NotContains(t, renderPage(t, overviewOf("x", run)), " vs ")

	noisy := overviewOf("x", disturb(run, run.Design.Groups[0].Baseline, 1, 0.8))
	assert.Regexp(t, `avoid \(-\d+% vs chunk-size=32KiB\)`, renderPage(t, noisy))
}
