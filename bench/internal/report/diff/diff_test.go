package diff

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/texttest"
)

// newRun returns a run with one trial for each value of clients, in which each client has the given
// throughput.
func newRun(name string, opsPerS float64, clients ...int) *results.Run {
	info := results.ExperimentInfo{Name: name, Axes: []string{"clients"}, Repetitions: 1, DurationS: 10}
	b := runtest.NewBuilder(1, info)
	for _, n := range clients {
		v := b.AddMeasured(opsPerS*float64(n), 1e9/opsPerS, fmt.Sprint("clients=", n))
		b.Run.Trials = append(b.Run.Trials, b.NewTrial(*v, 1))
	}
	return b.Run
}

// side returns a single run, or an overview of several.
func side(dir string, runs ...*results.Run) Side {
	s := Side{Dir: dir}
	for _, run := range runs {
		r := &report.Report{Dir: dir, Run: runtest.Planned(run)}
		if len(runs) > 1 {
			r.Dir = filepath.Join(dir, run.Experiment.Name)
		}
		all.Analyze(r)
		s.Reports = append(s.Reports, r)
	}
	return s
}

// compare returns the report of two sides, as the command builds it.
func compare(t *testing.T, a, b Side, maxRegression float64) *report.Report {
	t.Helper()
	c, err := Match(a, b)
	require.NoError(t, err)
	run := c.Merge(maxRegression)
	require.NoError(t, run.Validate())
	r := all.NewReport("", run)
	r.Findings.Sections = c.Sections()
	return r
}

func text(t *testing.T, a, b Side) string {
	t.Helper()
	d := page.Digest(compare(t, a, b, 0))
	texttest.CheckNarrow(t, d)
	return d.Text()
}

func TestTwoLoads(t *testing.T) {
	path, err := filepath.Abs("testdata/loads.txt")
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	a := newRun("one", 1000, 16)
	b := newRun("other", 400, 64)
	a.Variants[0].Config["snapshot-count"] = "1000"
	a.Variants[0].Server = "2f6c1a9be0d1"
	b.Variants[0].Server = "3c721a1821f3"
	b.Environment.Cores = 8
	b.Trials[0].WindowS = 4
	b.Request = b.Request.WithMeasure("warmup", "5s")
	const leaderDir = "pprof/v01/leader"
	for dir, run := range map[string]*results.Run{"a": a, "my b": b} {
		run.Trials[0].LeaderProfile = &results.CPUProfile{Dir: leaderDir}
		require.NoError(t, os.MkdirAll(filepath.Join(dir, leaderDir), 0o700))
		require.NoError(t, os.WriteFile(filepath.Join(dir, leaderDir, results.PerOperation.ProfileFile()), nil, 0o600))
	}
	golden.Check(t, path, text(t, side("a", a), side("my b", b)))

	assert.NotContains(t, text(t, side("a", a), side("moved", b)), "diff_base", "the file is missing")
	b.Trials[0].LeaderProfile.Shared = true
	assert.NotContains(t, text(t, side("a", a), side("my b", b)), "diff_base", "it covers other processes")
}

func TestStages(t *testing.T) {
	a := newRun("one", 1000, 16)
	b := newRun("other", 400, 16)
	runtest.SetStages(a, "v01", runtest.Breakdown{10e3, 0, 50e3, 5e3, 300e3})
	assert.NotContains(t, text(t, side("a", a), side("b", b)), "time goes", "only one run has stages")

	runtest.SetStages(b, "v01", runtest.Breakdown{10e3, 2e6, 50e3, 5e3, 300e3})
	got := strings.Join(strings.Fields(text(t, side("a", a), side("b", b))), " ")
	assert.Contains(t, got, "A: all writes B: all writes A: slowest 1% B: slowest 1%")
	assert.Contains(t, got, "disk – 2.00 ms – 20.00 ms")
}

func TestOverviews(t *testing.T) {
	a := side("a", newRun("first", 1000, 1, 2, 4, 8), newRun("second", 50, 1))
	first := newRun("first", 2000, 4, 2, 1)
	first.Trials[0].Downgrade(results.OutcomeFailed, "node 2 exited")
	first.Trials[1].Errors = 3
	first.Trials[1].Violations = []string{"a write was lost"}
	first.Trials[2].Warnings.Add(warning.Election.New())
	first.Variants[2].Config["storage"] = "wal"
	second := newRun("second", 25, 1)
	second.Complete = false
	second.Warnings.Add(warning.BusyMachine.New("share", "40%"))
	second.Variants[0].Config["value-size"] = "1KiB"
	golden.Check(t, "testdata/overviews.txt", text(t, a, side("b", first, second)))
}

func TestOtherExperimentsMatchByWorkload(t *testing.T) {
	overview := side("a", newRun("first", 1000, 1, 2), newRun("second", 1000, 4, 8))
	run := newRun("load", 1000, 8)
	assert.Contains(t, text(t, overview, side("b", run)), "clients=8")
	assert.Contains(t, text(t, side("b", run), overview), "Only B has measured clients=1, clients=2 and clients=4.")

	run.Variants[0].Config["value-size"] = "1KiB"
	_, err := Match(overview, side("b", run))
	assert.EqualError(t, err, "a and b have no variant in common; the closest two differ in value-size (256 B → 1KiB)")
}

func TestUnusableValuesHaveNoChange(t *testing.T) {
	a := side("a", newRun("load", 1000, 1))
	run := newRun("load", 1000, 1)
	trial := &run.Trials[0]
	trial.Response[results.AllOperations] = results.Latency{Count: 1, P50Ns: 1e6, P99Ns: results.FailedLatencyNs}
	trial.CensoredMetrics = []string{results.MetricP50}
	trial.Processes = nil
	got := strings.Join(strings.Fields(text(t, a, side("b", run))), " ")
	assert.Regexp(t, ` B .* failed – – `, got)

	trial.Superseded = true
	_, err := Match(a, side("b", run))
	assert.EqualError(t, err, "no variant has a result in both runs: b has no valid trial")
}

func TestSettingOfSomeNodesIsADifference(t *testing.T) {
	even := newRun("one", 1000, 16)
	uneven := newRun("one", 1000, 16)
	uneven.Variants[0].Config["max-message-size@3"] = "512"
	assert.Regexp(t, `max-message-size@3 +4MiB +512 B`, text(t, side("a", even), side("b", uneven)))
	reversed := text(t, side("a", uneven), side("b", even))
	assert.Regexp(t, `max-message-size@3 +512 B +4MiB`, reversed)
	assert.NotContains(t, reversed, "has recorded")
}

func TestOptionsAreDifferences(t *testing.T) {
	a := newRun("mine", 1000, 1)
	b := newRun("mine", 1000, 1)
	a.Request = a.Request.WithMeasure("warmup", "30s")
	b.Request = b.Request.WithSeed(1).WithSetting("link-delay@2", "0s")
	a.Experiment.Measure = map[string]string{"warmup": "30s"}
	b.Experiment.Measure = map[string]string{"warmup": "30s"}
	assert.Contains(t, text(t, side("a", a), side("b", b)), "are the same")

	b.Experiment.Measure["warmup"] = "0s"
	b.Request.Verify = true
	b.Request.Image = "raftlab:new"
	got := text(t, side("a", a), side("b", b))
	assert.Regexp(t, `image +– +raftlab:new\s+verify +– +true\s+warmup +30s +0s`, got)
	assert.NotContains(t, got, "are the same")
}

func TestMetricsOfEitherReportAreCompared(t *testing.T) {
	for _, clients := range [][]int{{1}, {1, 2}} {
		a := newRun("load", 1000, clients...)
		b := newRun("load", 1000, clients...)
		a.Trials[0].DowntimeNs = 20e6
		b.Trials[0].DowntimeNs = 2e9
		b.Trials[0].CatchUpS = 3
		got := text(t, side("a", a), side("b", b))
		for _, want := range []string{"downtime", "20 ms", "2 s", "catch-up"} {
			assert.Contains(t, got, want)
		}
	}
}

func TestMachineMattersToASimulationWithABusyCPU(t *testing.T) {
	for busy, matters := range map[float64]bool{0.1: false, 0.9: true} {
		run := newRun("load", 1000, 16)
		run.Variants[0].Config["topology"] = "simulated"
		run.Variants[0].Config["cores"] = "2"
		cpu := results.Resource{Kind: results.ResourceNodeCPU, Node: 1}
		run.Trials[0].Utilization = results.Utilizations{{Resource: cpu, Busy: busy}}

		got := text(t, side("a", run), side("b", run))
		assert.Equal(t, matters, strings.Contains(got, "speed changes between runs"), got)
		assert.NotContains(t, got, "profiles")
	}
}

func TestBandwidthsInDifferentUnitsAreNoDifference(t *testing.T) {
	withBandwidth := func(value string) Side {
		run := newRun("one", 1000, 16)
		run.Variants[0].Config["nic-bandwidth"] = value
		return side("dir", run)
	}
	assert.NotContains(t, text(t, withBandwidth("1Gbit/s"), withBandwidth("125MB/s")), "nic-bandwidth")
	assert.Contains(t, text(t, withBandwidth("1Gbit/s"), withBandwidth("126MB/s")), "nic-bandwidth")
}

// buildOf returns a simulated run of a hosted target, as the program with the given hash has recorded it.
func buildOf(hash string, opsPerS float64, repetitions int, cores string) Side {
	info := results.ExperimentInfo{Name: "load", Repetitions: repetitions, DurationS: 10}
	b := runtest.NewBuilder(uint64(len(hash)), info)
	b.Run.Environment.Dirty = "unknown"
	b.Run.Environment.Program.Hash = hash
	v := b.AddMeasured(opsPerS, 1e6)
	v.Hosted = true
	maps.Copy(v.Config, map[string]string{"target": "ours", "topology": "simulated", "cores": cores})
	b.AddTrials()
	return side(hash, b.Run)
}

func TestTwoBuildsOfAProgram(t *testing.T) {
	for name, tt := range map[string]struct {
		opsPerS     float64
		repetitions int
		cores, want string
		gate        answer.GateStatus
	}{
		"slower": {
			opsPerS: 500, repetitions: 4, cores: "0", want: "% lower than with A.", gate: answer.GateRegression,
		},
		"equivalent": {
			opsPerS: 1000, repetitions: 10, cores: "0", want: "throughput is within", gate: answer.GatePassed,
		},
		"few repetitions": {
			opsPerS: 500, repetitions: 3, cores: "0", want: "than with A (3 trials).", gate: answer.GateInconclusive,
		},
		"limited by CPU": {
			opsPerS: 500, repetitions: 4, cores: "2", want: "run both with --topology simulated --cores 0",
			gate: answer.GateInconclusive,
		},
		"limited by CPU, and equal": {
			opsPerS: 1000, repetitions: 10, cores: "2", want: "than with A (10 trials).", gate: answer.GateInconclusive,
		},
	} {
		t.Run(name, func(t *testing.T) {
			a := buildOf("aa", 1000, tt.repetitions, tt.cores)
			b := buildOf("bbb", tt.opsPerS, tt.repetitions, tt.cores)
			got := strings.Join(strings.Fields(text(t, a, b)), " ")
			assert.Contains(t, got, tt.want)
			assert.Contains(t, got, "program's SHA-256 aa bbb")
			assert.NotContains(t, got, "uncommitted")
			assert.NotContains(t, got, "--vary")

			assert.Equal(t, tt.gate, compare(t, a, b, 0.1).Answer.Gate.Status)
			for _, limit := range []float64{0, 0.1} {
				c := compare(t, a, b, limit).ComparisonOf("v02")
				assert.Equal(t, tt.gate != answer.GateInconclusive, c.HasEvidence(), limit)
			}
		})
	}
}

// No change in the machine explains a lost write.
func TestBrokenBuildIsARegressionOnAnyMachine(t *testing.T) {
	a, b := buildOf("aa", 1000, 4, "2"), buildOf("bbb", 1000, 4, "2")
	b.Reports[0].Run.Trials[0].Violations = []string{"key k1 was lost"}
	assert.Equal(t, answer.GateRegression, compare(t, a, b, 0.1).Answer.Gate.Status)
}

// A condition in which the sides differ must not be stated for both.
func TestConditionsAreThoseOfBothSides(t *testing.T) {
	a, b := newRun("load", 1000, 16), newRun("load", 1000, 16)
	for run, batching := range map[*results.Run]string{a: "greedy", b: "none"} {
		run.Experiment.Explicit = map[string]string{"batching": batching, "conns": "2"}
		maps.Copy(run.Variants[0].Config, run.Experiment.Explicit)
	}
	got := text(t, side("a", a), side("b", b))
	assert.Contains(t, got, "conns=2")
	assert.NotContains(t, got, "batching=")
	assert.Regexp(t, `batching +greedy +none`, got)
}

// simulatedRun returns a run that did not depend on the machine, with a variant for each value of clients.
func simulatedRun(clients ...int) *results.Run {
	info := results.ExperimentInfo{Name: "load", Axes: []string{"clients"}, Repetitions: 10, DurationS: 10}
	b := runtest.NewBuilder(1, info)
	for _, n := range clients {
		v := b.AddMeasured(1000, 1e6, fmt.Sprint("clients=", n))
		maps.Copy(v.Config, map[string]string{"topology": "simulated", "cores": "0", "storage": "wal", "disk-delay": "2ms"})
	}
	b.AddTrials()
	return b.Run
}

func TestGateDoesNotPassALoadThatBLacks(t *testing.T) {
	two, one := side("two", simulatedRun(1, 16)), side("one", simulatedRun(1))
	assert.Equal(t, answer.GateInconclusive, compare(t, two, one, 0.1).Answer.Gate.Status)
	assert.Regexp(t, `^INCONCLUSIVE: clients=16: .*no valid trials`, compare(t, two, one, 0.1).Findings.Verdict)
	assert.Equal(t, answer.GatePassed, compare(t, one, two, 0.1).Answer.Gate.Status, "a new load has lost nothing")
}

func TestGateRequiresTheSameLoad(t *testing.T) {
	c, err := Match(side("a", simulatedRun(4)), side("b", simulatedRun(16)))
	require.NoError(t, err)
	require.ErrorContains(t, c.CheckGate(), "differ in clients (4 → 16)")

	slowDisk := simulatedRun(4)
	slowDisk.Variants[0].Config["disk-delay"] = "3ms"
	c, err = Match(side("a", simulatedRun(4)), side("b", slowDisk))
	require.NoError(t, err)
	require.NoError(t, c.CheckGate())
	assert.NotContains(t, text(t, side("a", simulatedRun(4)), side("b", slowDisk)), "by default")
}

// The throughput of a long window hides a failover that takes five times as long.
func TestGateFailsOnALongerDowntime(t *testing.T) {
	withDowntime := func(ns int64) Side {
		run := simulatedRun(4)
		run.Variants[0].Config["events"] = "kill leader at 1s"
		return side(fmt.Sprint(ns), runtest.EditTrials(run, "", func(t *results.Trial) { t.DowntimeNs = ns }))
	}
	assert.Equal(t, answer.GatePassed, compare(t, withDowntime(60e6), withDowntime(61e6), 0.1).Answer.Gate.Status)
	r := compare(t, withDowntime(60e6), withDowntime(300e6), 0.1)
	assert.Contains(t, r.Findings.Verdict, "REGRESSION: side=B raises downtime 5.0x")
	assert.Equal(t, "regression (downtime 5.0x)", r.Findings.Tables[0].Rows[1].Verdict)
}

// withSettings returns a side that has a simulated run of three nodes, with some settings such as "storage=wal".
func withSettings(dir, settings string) Side {
	run := simulatedRun(4)
	for field := range strings.FieldsSeq("nodes=3 " + settings) {
		name, value, _ := strings.Cut(field, "=")
		run.Variants[0].Config[name] = value
	}
	return side(dir, run)
}

func TestConstantFsyncsAreNotPairedWithVaryingOnes(t *testing.T) {
	const (
		constant = "storage=wal disk-delay=2ms disk-delay-p99=0s"
		varying  = "storage=wal disk-delay=2ms disk-delay-p99=4ms"
	)
	for _, tt := range []struct{ a, b, want string }{
		{a: constant, b: varying, want: "node 1 are constant in a and vary in b"},
		{a: varying, b: constant, want: "record b again with varying fsyncs, which are the default, or a with"},
		{a: varying, b: varying + " disk-delay@3=4ms", want: "node 3 are constant in b and vary in a"},
		{a: constant, b: constant + " disk-delay-p99@2=9ms", want: "node 2 are constant in a and vary in b"},
		{a: constant, b: constant + " disk-delay-p99=2ms"},
		{a: varying, b: varying + " disk-delay=3ms disk-delay-p99=6ms"},
		{a: varying, b: constant + " disk-delay=0s"},
		{a: varying, b: constant + " storage=memory"},
	} {
		_, err := Match(withSettings("a", tt.a), withSettings("b", tt.b))
		if tt.want == "" {
			assert.NoError(t, err, tt)
		} else {
			assert.ErrorContains(t, err, tt.want, tt)
		}
	}
}

func TestGateDoesNotPassOnTheVariantsWithoutFsyncs(t *testing.T) {
	withTail := func(dir, p99 string) Side {
		run := simulatedRun(1, 16)
		maps.Copy(run.Variants[1].Config, map[string]string{"storage": "wal", "disk-delay": "2ms", "disk-delay-p99": p99})
		return side(dir, run)
	}
	a, b := withTail("a", "0s"), withTail("b", "4ms")
	assert.Contains(t, text(t, a, b), "Some variants are not compared: the fsyncs of node 1 are constant in a")
	c, err := Match(a, b)
	require.NoError(t, err)
	assert.Len(t, c.pairs, 1)
	assert.ErrorContains(t, c.CheckGate(), "--disk-delay-p99 0")
}

func TestAnotherGuaranteeIsATradeOff(t *testing.T) {
	for _, tt := range []struct {
		a, b string
		want answer.Kind
	}{
		{a: "read=linearizable", b: "read=stale", want: answer.TradeOff},
		{a: "sync=batched", b: "sync=never", want: answer.TradeOff},
		{a: "read=linearizable", b: "read=follower", want: answer.Described},
		{a: "batching=greedy", b: "batching=none", want: answer.Described},
	} {
		r := compare(t, withSettings("a", tt.a), withSettings("b", tt.b), 0)
		assert.Equal(t, tt.want, r.Answer.Results[0].Kind, tt.b)
		if tt.want == answer.TradeOff {
			assert.Contains(t, r.Conclusions()[0].Text, tt.b)
		}
	}
}

func TestStoresWithOtherConsistencyGetAWarning(t *testing.T) {
	a, b := withSettings("a", "target=raftkv"), withSettings("b", "target=mine")
	a.Reports[0].Run.Variants[0].Gets.Read = "linearizable"
	b.Reports[0].Run.Variants[0].Gets.Read = "stale"
	assert.True(t, compare(t, a, b, 0).Summary.Warnings.Has(warning.ReadConsistency))
}
