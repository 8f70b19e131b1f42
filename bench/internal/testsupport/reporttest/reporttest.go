// Package reporttest has the reports that the tests of the packages below report share, and reads their output.
package reporttest

import (
	"strings"

	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
)

// ReferenceRun is a real run that is part of the repository. The path is relative to a package below report.
const ReferenceRun = "../../../../profiles/reference"

// NewReport returns the report of a run that exists only in memory.
func NewReport(run *results.Run) *report.Report {
	r := &report.Report{Run: runtest.Planned(run)}
	all.Analyze(r)
	return r
}

// Replan gives the run of a report a new design, after a test has changed its variants or its question, and
// analyzes it again.
func Replan(r *report.Report) {
	runtest.Plan(r.Run, design.Question{})
	all.Analyze(r)
}

// addStages divides a variant's latency among the stages of a write.
func addStages(metrics map[string]stats.Estimate) {
	typical := metrics[results.MetricP50].Center
	slow := metrics[results.MetricP99].Center
	for s, fraction := range map[stage.Stage]float64{
		stage.Queue:       0.1,
		stage.Replication: 0.6,
		stage.Apply:       0.05,
		stage.Respond:     0.01,
		stage.WriteClient: 0.24,
	} {
		metrics[s.Key(stage.AllRequests)] = stats.Estimate{Center: fraction * typical, N: 4}
		metrics[s.Key(stage.SlowestRequests)] = stats.Estimate{Center: fraction * slow, N: 4}
	}
}

// LeaderKillReport compares a run without events with one that kills the leader in each trial.
func LeaderKillReport() *report.Report {
	b := runtest.NewBuilder(3, results.ExperimentInfo{
		Name:        "leader-kill",
		Question:    "How long is the downtime when the leader fails?",
		Axes:        []string{"events"},
		Metric:      results.MetricDowntime,
		Repetitions: 4,
		DurationS:   2,
	})
	b.AddMeasured(500, 4e5, "events=none")
	b.AddMeasured(490, 5e5, "events=kill leader at 500ms")
	b.AddTrials()
	for _, t := range b.Run.TrialsOf("v01", results.TrialMeasured) {
		t.DowntimeNs = 5e6
	}
	for _, t := range b.Run.TrialsOf("v02", results.TrialMeasured) {
		t.DowntimeNs = int64(t.Repetition) * 100e6
		t.DowntimeStartS = 0.5
		t.Errors = uint64(t.Repetition)
		for i := range t.Series { // there were no responses
			t.Series[i].P50Ns = 0
			t.Series[i].MaxNs = 0
		}
		t.Events = []results.Event{
			{OffsetS: 0.51, Description: "node 2, the leader, was killed", Action: eventscript.ActionKill, Node: 2},
		}
	}
	return NewReport(b.Run)
}

// TopologyReport returns the report of [runtest.Topologies].
func TopologyReport() *report.Report { return NewReport(runtest.Topologies()) }

// ChunkSizeReport returns the report of [runtest.Chunking], with the stages of its writes.
func ChunkSizeReport() *report.Report {
	r := NewReport(runtest.Chunking())
	for i := range r.Summary.Variants {
		if v := &r.Summary.Variants[i]; !v.Failed {
			addStages(v.Metrics)
		}
	}
	return r
}

// StoresReport returns the report of [runtest.Stores].
func StoresReport() *report.Report { return NewReport(runtest.Stores()) }

// FailoverReport returns the report of [runtest.Failover].
func FailoverReport() *report.Report { return NewReport(runtest.Failover()) }

// ThroughputReport returns the report of [runtest.Quick].
func ThroughputReport() *report.Report { return NewReport(runtest.Quick()) }

// SettingsReport returns the report of [runtest.Settings].
func SettingsReport() *report.Report { return NewReport(runtest.Settings()) }

// CurveReport returns the report of [runtest.ChunkSizes].
func CurveReport(others ...string) *report.Report { return NewReport(runtest.ChunkSizes(others...)) }

// RunAt returns four trials of 1 s for each of two variants with the given throughput.
func RunAt(opsPerS float64) *results.Run {
	b := runtest.NewBuilder(1, results.ExperimentInfo{Name: "x", Axes: []string{"codec"}, Repetitions: 4, DurationS: 1})
	b.AddMeasured(opsPerS, 1e6, "codec=a").Baseline = true
	b.AddMeasured(opsPerS, 1e6, "codec=b")
	b.AddTrials()
	return b.Run
}

// ReportOfVariants returns a report with one variant for each list of settings. The first is a
// baseline.
func ReportOfVariants(axes string, variants ...string) *report.Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{Axes: strings.Fields(axes), Repetitions: 4, DurationS: 1})
	for i, settings := range variants {
		b.AddMeasured(10e3, 1e6, strings.Fields(settings)...).Baseline = i == 0
	}
	b.AddTrials()
	return NewReport(b.Run)
}
