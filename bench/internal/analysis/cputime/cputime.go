package cputime

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/internal/xslices"
)

const (
	// maxTopFunctions limits each list of functions.
	maxTopFunctions = 10
	// minChangeZ is the number of standard errors from which a change exceeds the sampling noise. It is
	// higher than the usual 2, because a profile has hundreds of functions.
	minChangeZ = 3
)

// Summarize returns nil if the run has not tried to take a CPU profile of a leader. subjects returns
// the IDs of the two variants to compare, or fewer, among those that are eligible.
func Summarize(run *results.Run, summary *answer.Summary, subjects func(isEligible func(id string) bool) []string,
) *answer.Profiles {
	if run.ProfileKind() != results.ProfileCPU {
		return nil
	}
	p := &answer.Profiles{Unit: results.PerMB, Leaders: []answer.LeaderProfile{}}
	trials := map[string]*results.Trial{}
	var ids []string
	for _, t := range run.ProfiledTrials("") {
		cpu := t.LeaderProfile
		switch {
		case cpu != nil && cpu.Samples > 0 && cpu.DurationS > 0 && t.OpsPerS > 0:
			trials[t.Variant] = t
			ids = append(ids, t.Variant)
		case t.NoLeaderProfile != "" || t.Outcome != results.OutcomeOK:
			reason := cmp.Or(t.NoLeaderProfile, t.Problem)
			p.Missing = append(p.Missing, answer.MissingProfile{Variant: t.Variant, Reason: reason})
		}
	}
	if len(ids)+len(p.Missing) == 0 {
		return nil
	}

	pair := subjects(func(id string) bool { return trials[id] != nil && summary.Variant(id).Worked() })
	ids = slices.Concat(pair, xslices.Without(ids, pair...))
	hasSmallValues := func(id string) bool { return trials[id].BytesPerS < results.MinLargeValue*trials[id].OpsPerS }
	hasNoValues := func(id string) bool { return trials[id].BytesPerS <= 0 }
	if len(ids) == 0 || hasSmallValues(ids[0]) || slices.ContainsFunc(ids, hasNoValues) {
		p.Unit = results.PerOperation
	}
	for _, id := range ids {
		p.Leaders = append(p.Leaders, newLeaderProfile(trials[id], cpuNs(summary.Variant(id), trials[id], p.Unit)))
	}
	if len(pair) == 2 && p.Leaders[0].Shared == p.Leaders[1].Shared {
		p.Change = compareProfiles(trials[pair[0]], trials[pair[1]], sampleNs(&p.Leaders[0]), sampleNs(&p.Leaders[1]))
	}
	return p
}

// cpuNs returns [answer.LeaderProfile.CPUNs] for a variant and its profile trial. The sampled time would be a
// second value for the same figure, and a worse one: it is from one trial, and the profiler misses
// some of the CPU time.
func cpuNs(v *answer.VariantSummary, t *results.Trial, unit results.WorkUnit) float64 {
	cpu := t.LeaderProfile
	var measured float64
	switch {
	case cpu.Shared: // no metric has the time of all processes per MB
		measured = v.Metrics[results.MetricCPUPerOp].Center * (t.OpsPerS / unit.Rate(t))
	case unit == results.PerMB:
		measured = v.Metrics[results.MetricLeaderCPUPerMB].Center
	default:
		measured = v.Metrics[results.MetricLeaderCPU].Center
	}
	return cmp.Or(measured, 1e9*cpu.CPUS/(unit.Rate(t)*cpu.DurationS))
}

// sampleNs returns the CPU time per unit of work that one sample stands for.
func sampleNs(p *answer.LeaderProfile) float64 { return p.CPUNs / float64(p.Samples) }

// sampleCounts holds numbers of samples by the name of a function or a layer.
type sampleCounts map[string]int64

func layerCounts(cpu *results.CPUProfile) sampleCounts {
	counts := sampleCounts{}
	for layer, count := range cpu.Layers {
		counts[string(layer)] = count
	}
	return counts
}

func newLeaderProfile(t *results.Trial, totalNs float64) answer.LeaderProfile {
	cpu := t.LeaderProfile
	weight := totalNs / float64(cpu.Samples)
	top := func(counts sampleCounts, limit int) []answer.CPUShare {
		shares := []answer.CPUShare{}
		for _, name := range slices.Sorted(maps.Keys(counts)) {
			if n := float64(counts[name]); n >= answer.MinSamples {
				shares = append(shares, answer.CPUShare{Name: name, Share: n / float64(cpu.Samples), CPUNs: n * weight})
			}
		}
		slices.SortStableFunc(shares, func(a, b answer.CPUShare) int { return cmp.Compare(b.Share, a.Share) })
		return shares[:min(len(shares), limit)]
	}

	flat := sampleCounts{}
	cumulative := sampleCounts{}
	for _, f := range cpu.Functions {
		flat[f.Name] = f.Flat
		if !f.Wrapper {
			cumulative[f.Name] = f.Cumulative
		}
	}
	return answer.LeaderProfile{
		Variant:    t.Variant,
		Dir:        cpu.Dir,
		Shared:     cpu.Shared,
		Samples:    cpu.Samples,
		FewSamples: cpu.Samples < results.MinProfileSamples,
		DurationS:  cpu.DurationS,
		Cores:      cpu.CPUS / cpu.DurationS,
		CPUNs:      totalNs,
		Layers:     top(layerCounts(cpu), len(cpu.Layers)),
		Flat:       top(flat, maxTopFunctions),
		Cumulative: top(cumulative, maxTopFunctions),
	}
}

// compareProfiles compares the profiles of two trials. A weight is the time that one sample stands for.
func compareProfiles(baseline, variant *results.Trial, baselineWeight, variantWeight float64) *answer.ProfileChange {
	compare := func(before, after sampleCounts) []answer.CPUChange {
		names := slices.Concat(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after)))
		slices.Sort(names)
		changes := []answer.CPUChange{}
		for _, name := range slices.Compact(names) {
			c := answer.CPUChange{
				Name:       name,
				BaselineNs: float64(before[name]) * baselineWeight,
				VariantNs:  float64(after[name]) * variantWeight,
			}
			// The score test for two Poisson rates (Ng and Tang, Statistics in Medicine, 2005): if the
			// cost is the same, each sample falls into either profile with a known probability.
			variance := float64(before[name]+after[name]) * baselineWeight * variantWeight
			c.ExceedsNoise = math.Abs(c.DeltaNs()) > minChangeZ*math.Sqrt(variance)
			changes = append(changes, c)
		}
		slices.SortStableFunc(changes, func(a, b answer.CPUChange) int {
			return cmp.Compare(math.Abs(b.DeltaNs()), math.Abs(a.DeltaNs()))
		})
		return changes
	}

	// A function is left out if it is a wrapper in the profile in which it takes longer.
	cumulative := func(t *results.Trial) (counts sampleCounts, wrappers map[string]bool) {
		counts = sampleCounts{}
		wrappers = map[string]bool{}
		for _, f := range t.LeaderProfile.Functions {
			counts[f.Name] = f.Cumulative
			wrappers[f.Name] = f.Wrapper
		}
		return counts, wrappers
	}
	before, wrappersBefore := cumulative(baseline)
	after, wrappersAfter := cumulative(variant)
	functions := xslices.Filter(compare(before, after), func(c answer.CPUChange) bool {
		isWrapper := wrappersBefore[c.Name]
		if c.DeltaNs() > 0 {
			isWrapper = wrappersAfter[c.Name]
		}
		return !isWrapper && c.ExceedsNoise
	})
	return &answer.ProfileChange{
		Layers:    compare(layerCounts(baseline.LeaderProfile), layerCounts(variant.LeaderProfile)),
		Functions: functions[:min(len(functions), maxTopFunctions)],
	}
}

// LeaderCores returns the mean of [results.Trial.LeaderCores] over the valid measured trials of a
// variant, or 0 if it is unknown.
func LeaderCores(run *results.Run, variantID string) float64 {
	sum := 0.0
	count := 0
	for _, t := range run.TrialsOf(variantID, results.TrialMeasured) {
		if cores := t.LeaderCores(); t.Outcome == results.OutcomeOK && cores > 0 {
			sum += cores
			count++
		}
	}
	return sum / float64(max(1, count))
}
