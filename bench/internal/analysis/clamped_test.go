package analysis_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// Of 2,000 operations, 100 succeed after more time than a histogram can hold. Failures are slower still.
func TestClampedLatenciesAreBoundsAndNotFailures(t *testing.T) {
	for failed, want := range map[uint64]map[string]string{
		0:  {results.MetricP50: "exact", results.MetricP99: "bound", results.MetricMaxLatency: "bound"},
		1:  {results.MetricP50: "exact", results.MetricP99: "bound", results.MetricMaxLatency: "failed"},
		50: {results.MetricP50: "exact", results.MetricP99: "failed", results.MetricMaxLatency: "failed"},
	} {
		run := runtest.EditTrials(runtest.OneLoad([]float64{10, 10}), "", func(trial *results.Trial) {
			h := load.NewHistogram()
			h.Record(time.Second, 1900)
			h.Record(2*load.MaxLatency, 100)
			trial.Operations, trial.Errors = 2000, failed
			trial.Histograms = map[string]*results.Histogram{results.AllOperations: results.NewHistogram(h, failed)}
			trial.Response = runtest.Overall(results.NewLatency(h, failed))
		})
		got := map[string]string{}
		for metric := range want {
			switch e := runtest.Summarize(run).Variants[0].Metrics[metric]; {
			case results.IsFailedLatency(metric, e.Center):
				got[metric] = "failed"
			case e.Censored:
				got[metric] = "bound"
			case e.Center > 0:
				got[metric] = "exact"
			}
		}
		assert.Equal(t, want, got, "with %d failures", failed)
	}
}
