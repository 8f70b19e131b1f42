package all_test

import (
	"fmt"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
)

// This example follows the trials of a comparison to its verdict. raftbench gets the variants from an
// experiment and the trials from the lab, and then takes the same steps.
func Example() {
	run := &results.Run{
		Complete:   true,
		Experiment: results.ExperimentInfo{Axes: []string{"batching"}, Metric: results.MetricAuto, Repetitions: 4},
		Variants: []results.Variant{
			{ID: "v01", Role: results.RoleMeasured, Params: map[string]string{"batching": "greedy"}, Baseline: true},
			{ID: "v02", Role: results.RoleMeasured, Params: map[string]string{"batching": "none"}},
		},
	}

	// The design comes first. It says which variants are compared, and by what.
	question := design.Question{Kind: results.RunComparison, Axes: run.Experiment.Axes, SkipsControls: true}
	run.Design = design.New(question, []design.Variant{{Variant: &run.Variants[0]}, {Variant: &run.Variants[1]}})
	group := run.Design.Groups[0]
	fmt.Printf("design: %s among %v by %s\n", group.Goal.Purpose, group.Variants, group.Goal.Metric)

	// Each repetition measures both variants. The machine was slow during the third, which pairing cancels.
	for i, throughputs := range [][]float64{{10100, 6000}, {9900, 6100}, {7000, 4100}, {10000, 5900}} {
		for j, opsPerS := range throughputs {
			run.Trials = append(run.Trials, results.Trial{
				Variant:    run.Variants[j].ID,
				Repetition: i + 1,
				Kind:       results.TrialMeasured,
				Outcome:    results.OutcomeOK,
				LoadResult: results.LoadResult{WindowS: 1, Operations: uint64(opsPerS), OpsPerS: opsPerS},
			})
		}
	}

	// The run's study estimates the metrics, has the judge decide, and words the result.
	r := all.NewReport("", run)
	for _, row := range r.Answer.Results[0].Rows {
		v := r.Variant(row.Variant)
		fmt.Printf("%s: %.0f ops/s, %s\n", v.Name, v.Metrics[results.MetricThroughput].Center, row.Advice)
	}
	fmt.Println(r.Conclusions()[0].Text)

	// Output:
	// design: choose among [v01 v02] by ops/s
	// batching=greedy: 9147 ops/s, use
	// batching=none: 5455 ops/s, avoid
	// Keep batching=greedy. With none, throughput is 40% lower.
}
