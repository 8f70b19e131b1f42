package tune_test

import (
	"testing"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/bench/internal/testsupport/studytest"
)

func TestWording(t *testing.T) {
	changes := []results.SettingChange{{Name: "threads", To: "4"}}
	gain := stats.Estimate{Center: 1.3, Lo: 1.2, Hi: 1.4, N: 6, Confidence: stats.Confidence}
	stages := []results.TuningStage{{Clusters: []results.TuningCluster{{}, {Changes: "threads=4"}}}}
	objective := &results.SLO{Metric: results.MetricP99, LimitNs: 10e6}

	runs := map[string]*results.Run{}
	for name, tuning := range map[string]results.Tuning{
		"improved": {Verdict: results.TuningImproved, Changes: changes, Ratio: gain},
		"improved: doubtful changes": {Verdict: results.TuningImproved, Ratio: gain, Changes: []results.SettingChange{
			changes[0], {Name: "a", To: "1", Doubtful: true}, {Name: "b", To: "1", Doubtful: true},
		}},
		"improved: within an SLO": {Verdict: results.TuningImproved, Changes: changes, Ratio: gain, SLO: objective},
		"improved: meets an SLO": {
			Verdict: results.TuningImproved, Changes: changes, Ratio: gain, SLO: objective, StartMissesSLO: true,
		},
		"nothing better":                {Verdict: results.TuningNothingBetter, BestPlausibleRatio: 1.035, Stages: stages},
		"nothing better: no bound":      {Verdict: results.TuningNothingBetter},
		"nothing better: misses an SLO": {Verdict: results.TuningNothingBetter, SLO: objective, StartMissesSLO: true},
		// A configuration that was much faster, but shares a change with one that lost a write, is
		// outside the bound.
		"nothing better: exclusions": {
			Verdict:            results.TuningNothingBetter,
			BestPlausibleRatio: 1.035,
			Excluded:           []results.TuningCluster{{Changes: "a=1 b=1", Problem: "lost a write"}},
			Suspects:           []string{"a", "b"},
		},
		"unconfirmed: no stage":     {Verdict: results.TuningUnconfirmed},
		"unconfirmed: no candidate": {Verdict: results.TuningUnconfirmed, Stages: stages},
		"unconfirmed: a candidate": {
			Verdict: results.TuningUnconfirmed, Stages: stages, Changes: changes, Ratio: stats.Estimate{Center: 1.5},
		},
	} {
		runs[name] = runtest.OneLoad(nil)
		runs[name].Variants[0].Config["clients"] = "64"
		runs[name].Tuning = &tuning
	}
	studytest.CheckWording(t, runs)
}
