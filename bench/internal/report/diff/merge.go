package diff

import (
	"cmp"
	"maps"
	"path/filepath"
	"reflect"
	"slices"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
)

// The axes that only a merged run has.
const (
	sideAxis = "side" // A or B
	partAxis = "part" // of an overview
)

// Merge returns a run that has measured the variants of both sides. Each pair is a group, with the variant of A as
// its baseline. With a positive maxRegression, where 0.05 is 5%, that run is a regression gate.
func (c *Comparison) Merge(maxRegression float64) *results.Run {
	a, b := c.sides[0].Reports[0].Run, c.sides[1].Reports[0].Run
	run := &results.Run{
		Schema:      results.Schema,
		ID:          a.ID + "-" + b.ID,
		Started:     b.Started,
		Ended:       b.Started, // merging takes no time
		Complete:    true,
		Environment: b.Environment,
		Experiment: results.ExperimentInfo{
			Name:          "compare",
			Question:      "What has changed from A to B?",
			Metric:        results.MetricAuto,
			Columns:       []string{results.MetricP50, results.MetricP99, results.MetricCPUPerOp, results.MetricAllocs},
			Repetitions:   min(a.Experiment.Repetitions, b.Experiment.Repetitions),
			DurationS:     b.Experiment.DurationS,
			MaxRegression: maxRegression,
			IsMerged:      true,
		},
	}
	run.Design.Kind = results.RunComparison
	if maxRegression > 0 {
		run.Design.Kind = results.RunGate
	}
	if len(c.sides[0].Reports)+len(c.sides[1].Reports) == 2 {
		c.addSharedConditions(run)
	}
	for _, p := range c.pairs {
		c.addPair(run, p)
	}
	if maxRegression > 0 { // a loss cannot be ruled out under a load that B lacks
		for _, v := range c.unmatched(0) {
			absent := variant{VariantSummary: v.VariantSummary, report: &report.Report{Run: &results.Run{}}}
			c.addPair(run, pair{variants: [2]variant{v, absent}})
		}
	}
	run.Experiment.Axes = append(run.Experiment.Axes, sideAxis)
	for _, s := range c.sides {
		for _, r := range s.Reports {
			run.Complete = run.Complete && r.Run.Complete
			run.TrialsPlanned += r.Run.TrialsPlanned
			run.TrialsCompleted += r.Run.TrialsCompleted
		}
	}
	return run
}

// addSharedConditions gives the merged run of two single runs the conditions in which these agree.
func (c *Comparison) addSharedConditions(run *results.Run) {
	a, b := c.sides[0].Reports[0].Run, c.sides[1].Reports[0].Run
	shared := func(inA, inB map[string]string) map[string]string {
		both := maps.Clone(inA)
		maps.DeleteFunc(both, func(name, value string) bool { return inB[name] != value })
		return both
	}
	run.Experiment.Explicit = shared(a.Experiment.Explicit, b.Experiment.Explicit)
	run.Experiment.BuiltIn = shared(a.Experiment.BuiltIn, b.Experiment.BuiltIn)
	run.Experiment.Metric = a.Experiment.Metric
	if reflect.DeepEqual(a.Presets, b.Presets) {
		run.Presets = a.Presets
	}
}

// addPair adds the group of a pair, which is compared by the metric that it has in A.
func (c *Comparison) addPair(run *results.Run, p pair) {
	first := p.variants[0]
	ids := results.Pair{Baseline: results.VariantID(len(run.Variants)), Variant: results.VariantID(len(run.Variants) + 1)}
	group := design.OfPair(run.Design.Kind, first.report.Run.Design.GroupOf(first.Variant.ID).Goal, ids)
	group.MayDrift = p.mayDrift()

	axes, params := p.axes(), p.params()
	if c.sides[0].isOverview() {
		axes, params[partAxis] = append([]string{partAxis}, axes...), filepath.Base(first.report.Dir)
	}
	for _, axis := range axes {
		if params[axis] != "" {
			group.Conditions[axis] = params[axis]
		}
	}
	guarantees := p.guarantees() // a conclusion must name them
	axes = append(axes, xslices.Without(guarantees, axes...)...)
	run.Experiment.Axes = append(run.Experiment.Axes, xslices.Without(axes, run.Experiment.Axes...)...)
	run.Experiment.GuaranteeAxes = append(run.Experiment.GuaranteeAxes, guarantees...)

	for side, source := range p.variants {
		v := source.Variant
		v.ID, v.Baseline, v.Change = group.Variants[side], side == 0, nil
		v.Params = maps.Clone(group.Conditions)
		for _, name := range guarantees {
			v.Params[name] = v.Setting(name)
		}
		v.Params[sideAxis] = labels[side]
		v.Name = v.NewName(append(slices.Clone(axes), sideAxis))
		run.Variants = append(run.Variants, v)

		for _, t := range source.report.Run.AttemptsOf(source.Variant.ID, results.TrialMeasured) {
			trial := *t
			// Its files are in the directory of its own run.
			trial.Variant, trial.ProfileResult, trial.Recording = v.ID, results.ProfileResult{}, ""
			run.Trials = append(run.Trials, trial)
		}
		for _, w := range source.report.Run.Warnings {
			if len(w.Variants) == 0 {
				w.Subject = cmp.Or(w.Subject, sideAxis+"="+labels[side])
				run.Warnings.Add(w)
			} else if slices.Contains(w.Variants, source.Variant.ID) {
				run.Warnings.Add(w.About(v.ID))
			}
		}
	}

	a, b := p.records()
	if w, differs := results.OtherConsistency(b, a); differs {
		run.Warnings.Add(w)
	}
	if w, areUneven := results.UnevenReads(a, b); areUneven {
		run.Warnings.Add(w)
		run.Design.Groups = append(run.Design.Groups, design.Separate(group, run.VariantsOf(&group), sideAxis)...)
	} else {
		run.Design.Groups = append(run.Design.Groups, group)
	}
}
