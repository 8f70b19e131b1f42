package compare_test

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/diff"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/compare"
	"raftlab/bench/internal/study/gate"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

var markup = regexp.MustCompile(`(?s)<style>.*</style>|<[^>]*>`)

// outputsOf renders a run in every format, each on one line.
func outputsOf(t *testing.T, run *results.Run) map[string]string {
	t.Helper()
	r := reporttest.NewReport(run)
	digest := page.Digest(r)
	var csv []string
	for _, cells := range reporttest.ReadCSV(t, run) {
		for heading, cell := range cells {
			if cell != "" {
				csv = append(csv, heading+"="+cell)
			}
		}
	}
	return map[string]string{
		"terminal": reporttest.Unwrap(reporttest.RenderText(t, r)),
		"Markdown": reporttest.Unwrap(reporttest.Render(t, digest.WriteMarkdown)),
		"page":     reporttest.Unwrap(markup.ReplaceAllString(reporttest.RenderHTML(t, r), " ")),
		"JSON":     reporttest.Unwrap(reporttest.RenderJSON(t, r)),
		"CSV":      strings.Join(csv, " "),
	}
}

// statedP99 matches the value of a p99 in any format, or the heading of its column.
const statedP99 = `p99 \d|p99 latency (is|differs|\d)|codec[ |]+p99|"p99-latency-ns": \{|p99 \(ms\)=`

func TestPercentileWithFewSamplesIsInNoOutput(t *testing.T) {
	for opsPerS, want := range map[float64]string{300: "p99", 100: "p90", 10: "p50", 3: "max"} { // in 4 s
		run := runtest.WithMetric(results.MetricP99, reporttest.RunAt(opsPerS))
		assert.Equal(t, want+"-latency-ns", reporttest.NewReport(run).Answer.Results[0].Metric)
		outputs := outputsOf(t, run)
		for format, output := range outputs {
			if want == "p99" {
				assert.Regexp(t, statedP99, output, format)
			} else {
				assert.NotRegexp(t, statedP99, output, "%s at %v ops/s", format, opsPerS)
			}
		}
		if want == "p90" {
			assert.Regexp(t, `p99 is withheld, because it needs 1,000 requests and has only \d{3}; .* --duration [34]s`,
				outputs["terminal"])
		}
	}
}

// Another percentile cannot stand in for the one that a gate protects.
func TestGateDoesNotPassByAWithheldPercentile(t *testing.T) {
	for opsPerS, want := range map[float64]answer.GateStatus{300: answer.GatePassed, 100: answer.GateInconclusive} {
		run := runtest.WithMetric(results.MetricP99, reporttest.RunAt(opsPerS))
		run.Experiment.MaxRegression = 0.5
		assert.Equal(t, want, gate.Evaluate(runtest.Planned(run)).Status, opsPerS)
	}
}

func TestClosedLoopHasNoPercentilesAfterADowntime(t *testing.T) {
	downtime := func(ns int64) func(*results.Trial) { return func(t *results.Trial) { t.DowntimeNs = ns } }
	pause := func(t *results.Trial) { // of 2 s, without an event
		t.WindowS = 4
		t.Series = []results.Point{{Operations: 2500}, {OffsetS: 1}, {OffsetS: 2}, {OffsetS: 3, Operations: 2500}}
	}
	for _, tt := range []struct {
		name, rate, clients string
		edit                func(*results.Trial)
		isWithheld          bool
	}{
		{name: "a downtime", rate: "0", clients: "4", edit: downtime(500e6), isWithheld: true},
		{name: "an unplanned pause", rate: "0", clients: "4", edit: pause, isWithheld: true},
		{name: "an open loop", rate: "5000", clients: "4", edit: downtime(500e6)},
		{name: "too short for the p99", rate: "0", clients: "4", edit: downtime(5e6)},
		{name: "no longer than a request", rate: "0", clients: "500", edit: downtime(100e6)},
	} {
		run := runtest.EditTrials(reporttest.RunAt(5000), "", tt.edit)
		for _, v := range run.Variants {
			v.Config["rate"] = tt.rate
			v.Config["clients"] = tt.clients
		}
		for format, output := range outputsOf(t, run) {
			const percentile = `p50 \d|p50 latency \d|[| ] p50 |"p50-latency-ns": \{|p50 \(ms\)=|Latency by percentile`
			if tt.isWithheld {
				assert.NotRegexp(t, percentile+"|"+statedP99, output, "%s: %s", tt.name, format)
			} else {
				assert.Regexp(t, percentile+"| p50 ", output, "%s: %s", tt.name, format)
			}
		}
	}
}

// withThroughputs returns a curve of three points, of which the second has the given trials in MB/s.
func withThroughputs(topology string, mbPerS ...float64) *results.Run {
	steady := slices.Repeat([]float64{500}, len(mbPerS))
	run := runtest.Comparison(runtest.Throughputs{"tick=1ms": steady, "tick=2ms": mbPerS, "tick=4ms": steady})
	for i := range run.Variants {
		run.Variants[i].Config = map[string]string{"topology": topology}
	}
	runtest.EditTrials(run, "", func(t *results.Trial) { t.BytesPerS = 1e6 * t.OpsPerS })
	return runtest.WithMetric(results.MetricBytesPerSecond, run)
}

func TestScatteredThroughputHasNoMean(t *testing.T) {
	for _, trials := range [][]float64{{66, 374, 379}, {66, 374, 379, 66, 374, 379}} {
		run := withThroughputs("multi-process", trials...)
		for format, output := range outputsOf(t, run) {
			assert.NotRegexp(t, `\b21[01]\b|\b210\d{6}\b`, output, "%s has the mean of %v", format, trials)
			assert.Regexp(t, `66(\.0)?(–| to )379|"lo": 66000000, "hi": 379000000`, output, "%s, %v", format, trials)
		}
		other := reporttest.NewReport(withThroughputs("multi-process", 500, 500, 500))
		assert.NotRegexp(t, `\b211\b|-58%`, compareRuns(t, other, reporttest.NewReport(run)))
	}
	assert.NotContains(t, outputsOf(t, withThroughputs("multi-process", 66, 374, 379))["terminal"], "-58%")

	r := reporttest.NewReport(withThroughputs("multi-process", 66, 374, 379))
	curve := reporttest.ChartsOf(plot.CurveSections(r, false)[0].Blocks)[0]
	assert.Regexp(t, `class="line[^"]*" d="M[^"L]*M`, string(curve.HTML()), "a broken line")

	simulated := reporttest.NewReport(withThroughputs("simulated", 66, 374, 379))
	assert.Regexp(t, `211 .*-58%`, reporttest.RenderText(t, simulated), "its trials differ only by chance")
}

func TestCurveHasTheRangeOfFewTrials(t *testing.T) {
	curve := reporttest.NewReport(withThroughputs("multi-process", 200, 374, 379)).Summary.Curves[0]
	e := curve.Points[1].Metrics[results.MetricBytesPerSecond]
	assert.Equal(t, []float64{200e6, 379e6}, []float64{e.Lo, e.Hi})
	assert.Equal(t, "min–max", phrase.BandHeading(&curve, results.MetricBytesPerSecond))
}

// compareRuns returns the output of "raftbench compare".
func compareRuns(t *testing.T, a, b *report.Report) string {
	t.Helper()
	c, err := diff.Match(diff.Side{Reports: []*report.Report{a}}, diff.Side{Reports: []*report.Report{b}})
	require.NoError(t, err)
	return reporttest.RenderText(t, all.NewReport("", c.Merge(0)))
}

// limitedByCPU returns a simulated comparison in which the CPU limits the baseline and a variant.
func limitedByCPU(baseline, variant []float64) *results.Run {
	run := runtest.Comparison(runtest.Throughputs{"a=x": baseline, "a=y": variant})
	for i := range run.Variants {
		run.Variants[i].Config = map[string]string{"topology": "simulated", "cores": "2"}
	}
	return runtest.EditTrials(run, "", func(t *results.Trial) {
		t.Utilization = results.Utilizations{{Resource: results.Resource{Kind: results.ResourceNodeCPU, Node: 1}, Busy: 1}}
	})
}

func TestRatioOfUpperBoundsHasOnlyADirection(t *testing.T) {
	const size = `\d%|\d\.\dx|\[[-+]|change[^=]*\(%\)=`
	for _, tt := range []struct {
		variant []float64
		want    string
	}{
		{variant: runtest.Scaled(0.72, runtest.Quiet), want: "Keep a=x. With y, throughput is lower."},
		{variant: runtest.Scaled(3, runtest.Quiet), want: "Use a=y. Its throughput is higher than with x."},
		{variant: runtest.MayGain, want: "throughput may be lower or higher than with x."},
		{variant: runtest.Scaled(0.72, runtest.Quiet)[:1], want: "throughput is lower than with x (one trial)."},
	} {
		outputs := outputsOf(t, limitedByCPU(runtest.Quiet[:len(tt.variant)], tt.variant))
		assert.Contains(t, outputs["terminal"], tt.want)
		assert.Regexp(t, `"metric": "ops/s", "ratio": \{ "direction": "(lower|higher|unknown)", "n": \d \}`, outputs["JSON"])
		for format, output := range outputs {
			output, _, _ = strings.Cut(output, "Glossary")
			assert.NotRegexp(t, size, strings.NewReplacer("95% CI", "", "100%", "").Replace(output), format)
		}
	}

	a := reporttest.NewReport(limitedByCPU(runtest.Quiet, runtest.Quiet))
	b := reporttest.NewReport(limitedByCPU(runtest.Quiet, runtest.Scaled(0.72, runtest.Quiet)))
	assert.Regexp(t, `B +at most 720 .* lower \(6 trials\)`, compareRuns(t, a, b))
}

func TestWALOnTmpfsIsNoDisk(t *testing.T) {
	for _, tt := range []struct {
		fileSystem, storage, topology string
		isNamed                       bool
	}{
		{fileSystem: "tmpfs", storage: "wal", topology: "multi-process", isNamed: true},
		{fileSystem: "ext4", storage: "wal", topology: "multi-process"},
		{fileSystem: "tmpfs", storage: "memory", topology: "multi-process"},
		{fileSystem: "tmpfs", storage: "wal", topology: "simulated"},
	} {
		run := reporttest.RunAt(1000)
		run.Environment.FileSystem = tt.fileSystem
		for _, v := range run.Variants {
			v.Config["storage"] = tt.storage
			v.Config["topology"] = tt.topology
		}
		outputs := outputsOf(t, run)
		outputs["CSV"] = reporttest.Render(t, func(w io.Writer) error {
			return export.WriteCSVWarnings(w, []*report.Report{reporttest.NewReport(run)})
		})
		for format, output := range outputs {
			assert.Equal(t, tt.isNamed, strings.Contains(output, "WAL on tmpfs"), "%s: %+v", format, tt)
		}
	}
}

func TestNodeThatWasNotBehindIsAResult(t *testing.T) {
	run := runtest.WithMetric(results.MetricCatchUp, reporttest.RunAt(1000))
	runtest.EditTrials(run, "", func(t *results.Trial) { t.CatchUpSource = results.NotBehind })
	assert.NoError(t, compare.Study{}.Outcome(reporttest.NewReport(run)))
	for format, output := range outputsOf(t, run) {
		if format != "CSV" { // its cell is empty
			assert.Contains(t, output, "The node was not behind", format)
		}
	}
}

// A window that has ended before its snapshots or losses can overstate a throughput by any factor.
func TestSpentBudgetLeavesNoVerdict(t *testing.T) {
	for phase, want := range map[string]answer.Kind{"warm-up": answer.UseGood, "window": answer.Inconclusive} {
		run := runtest.Comparison(runtest.Throughputs{"a=x": runtest.Quiet, "a=y": runtest.Scaled(2, runtest.Quiet)})
		runtest.EditTrials(run, "v02", func(t *results.Trial) {
			t.Warnings.Add(warning.BudgetSpent.New("phase", phase, "flag", "--duration", "needed", 3, "name", "snapshots"))
		})
		assert.Equal(t, want, runtest.FirstResult(run).Kind, phase)
	}
}
