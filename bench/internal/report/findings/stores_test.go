package findings_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// twoTargetsReport compares two targets under one load for each ratio of the second to the first.
func twoTargetsReport(first, second string, repetitions int, ratios ...float64) *report.Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Name:        "two",
		Axes:        []string{"target", "clients", "value-size", "keys"},
		Metric:      "ops/s",
		Repetitions: repetitions,
		DurationS:   1,
	})
	loads := []string{"clients=64 value-size=256", "clients=4 value-size=1000KiB keys=16"}
	for i, ratio := range ratios {
		baseline := b.AddMeasured(1000, 1e6, strings.Fields("target="+first+" "+loads[i])...)
		baseline.Baseline = true
		b.AddMeasured(1000*ratio, 1e6, strings.Fields("target="+second+" "+loads[i])...)
	}
	b.AddTrials()
	return reporttest.NewReport(b.Run)
}

func TestStoresTableNamesItsLoads(t *testing.T) {
	r := twoTargetsReport("raftkv", "etcd", 4, 0.5, 0.5)
	for format, text := range reporttest.RenderBoth(t, r) {
		assert.Regexp(t, `(?s)clients=64 value-size=256B.*clients=4 value-size=1000KiB keys=16`, text, format)
	}
	change, _ := phrase.ChangeCells(r.Findings.Tables[0].Rows[1].Change)
	assert.Contains(t, r.Findings.Headline, "as follows: etcd "+change+".")
	assert.Contains(t, r.Findings.Headline, "With 64 clients, value-size=256B and no client-side batching,")
}

func TestStoresHeadlineNamesTheOptionsOfTheFastestVariant(t *testing.T) {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Axes: []string{"target", "clients", "pipeline"}, Metric: "ops/s", Repetitions: 4, DurationS: 1,
	})
	b.AddMeasured(1000, 1e6, "target=raftkv", "clients=64").Baseline = true
	b.AddMeasured(500, 1e6, "target=ours", "clients=64")
	b.AddMeasured(1500, 1e6, "target=ours", "clients=64", "pipeline=true")
	b.AddTrials()
	assert.Regexp(t, `as follows: ours \(pipeline=true\) \+\d+%\.$`, reporttest.NewReport(b.Run).Findings.Headline)
}

func TestLegendDescribesOtherStores(t *testing.T) {
	r := reporttest.StoresReport()
	for i, v := range r.Run.Variants {
		if v.Params["target"] == "etcd" {
			r.Run.Variants[i].TargetUsage = "etcd as it ships"
		}
	}
	assert.Regexp(t, `target=etcd</dt><dd>etcd as it ships`, reporttest.RenderHTML(t, r))
}

// concludeFailover adds a hosted store to the variants, and returns the conclusion if a killed leader costs each 1 s.
func concludeFailover(b *runtest.Builder) string {
	b.AddMeasured(500, 4e5, "target=ours").Hosted = true
	for _, v := range b.Run.Variants {
		v.Config["events"] = "kill leader at 1s"
	}
	b.AddTrials()
	for i := range b.Run.Trials {
		b.Run.Trials[i].DowntimeNs = 1e9
	}
	return reporttest.NewReport(runtest.Plan(b.Run, design.Question{IsDescriptive: true})).Conclusions()[0].Text
}

func TestDowntimeBesideOtherStoresNamesTheFailureDetector(t *testing.T) {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Axes: []string{"target"}, Metric: results.MetricDowntime, Repetitions: 4, DurationS: 2,
	})
	b.AddMeasured(500, 4e5, "target=raftkv").Config["failure-detector"] = "connection"
	assert.Contains(t, concludeFailover(b), "1 s with raftkv (failure-detector=connection) and 1 s with ours.")
}

func TestDowntimeNamesAVariedFailureDetectorOnce(t *testing.T) {
	b := runtest.NewBuilder(1, results.ExperimentInfo{
		Axes: []string{"target", "failure-detector"}, Metric: results.MetricDowntime, Repetitions: 4, DurationS: 2,
	})
	b.AddMeasured(500, 4e5, "target=raftkv", "failure-detector=connection")
	b.AddMeasured(500, 4e5, "target=raftkv", "failure-detector=timeout")
	assert.Contains(t, concludeFailover(b), "1 s with raftkv failure-detector=connection, 1 s with timeout")
}
