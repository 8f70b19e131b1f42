package runner

import (
	"context"
	"math"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// maxGroupSize is how many clusters are up together, if there is memory. gRPC ends a connection that is silent
// for 15 s, so all of them must have a turn before.
const maxGroupSize = 24

type job struct {
	variant    int
	repetition int // 0 for the profile block
	kind       string
	rate       float64 // operations a second that a search tries; 0 for a closed loop
}

// schedule lists the trials in order: block by block, and profiles last, because they may heat the
// machine. They cover measured variants only.
func schedule(m *experiment.Matrix, repetitions int, seed uint64, profiles bool, memory setting.Size) [][]job {
	var groups [][]job
	for repetition := 1; repetition <= repetitions; repetition++ {
		groups = append(groups, scheduleRepetition(m, repetition, seed, memory, nil)...)
	}
	for i := range m.Variants {
		if profiles && m.Variants[i].Role == results.RoleMeasured {
			groups = append(groups, []job{{variant: i, kind: results.TrialProfile}})
		}
	}
	return groups
}

// scheduleRepetition lists the trials of a block, shuffled by the seed, without the variants that left. Compared variants
// share a turn as far as their nodes fit into the memory; without any, all are measured alone.
func scheduleRepetition(m *experiment.Matrix, repetition int, seed uint64, memory setting.Size, left map[string]bool) [][]job {
	groups := comparisonSets(m, memory > 0)
	group := map[int][]job{}
	order := slices.DeleteFunc(experiment.ShuffledOrder(seed, repetition, len(m.Variants)), func(i int) bool { return left[m.Variants[i].ID] })
	for _, i := range order {
		group[groups[i]] = append(group[groups[i]], job{variant: i, repetition: repetition, kind: results.TrialMeasured})
	}
	var turns [][]job
	for _, i := range order {
		if jobs := group[groups[i]]; len(jobs) > 0 {
			parts := (len(jobs) + maxGroupSize - 1) / maxGroupSize
			if _, needed := requiredResources(m, jobs); memory > 0 {
				parts = min(max(parts, int((needed+memory-1)/memory)), len(jobs))
			}
			turns = slices.AppendSeq(turns, slices.Chunk(jobs, (len(jobs)+parts-1)/parts))
			delete(group, groups[i])
		}
	}
	return turns
}

// requiredResources returns how many nodes the jobs of a turn start on this machine, and the memory that they need.
func requiredResources(m *experiment.Matrix, group []job) (nodes int, memory setting.Size) {
	for _, j := range group {
		n, each := m.Variants[j.variant].Settings.LocalNodes()
		nodes, memory = nodes+n, memory+setting.Size(n)*each
	}
	return nodes, memory
}

// memoryForNodes returns what the memory of this machine or container leaves to nodes: a quarter is for the
// system, and for what a process takes beyond its limit.
func memoryForNodes(all uint64) setting.Size {
	const generator = 128 << 20
	if all == 0 { // unknown
		return math.MaxInt64
	}
	return max(1, setting.Size(all)*3/4-generator)
}

// CheckMemory refuses a load that doesn't fit into the memory of this machine or container, even if one cluster has it
// for itself. The error is a *UsageError.
func CheckMemory(m *experiment.Matrix, all uint64) error {
	memory := memoryForNodes(all)
	for i, v := range m.Variants {
		if nodes, needed := requiredResources(m, []job{{variant: i}}); needed > memory {
			return results.Usagef("%s: %s need about %d MiB of memory, and this machine or container has %d MiB for them. "+
				"Set a smaller value-size, or fewer clients or keys", v.Name, results.Plural(nodes, "node"), needed>>20, memory>>20)
		}
	}
	return nil
}

// comparisonSets numbers the groups of compared variants: a baseline with its variants and their
// ceilings. Unless these are measured side by side, each variant is its own group.
func comparisonSets(m *experiment.Matrix, sideBySide bool) []int {
	group := make([]int, len(m.Variants))
	for i := range group {
		group[i] = i
	}
	for i, v := range m.Variants {
		for j, other := range m.Variants {
			if sideBySide && (other.ID == v.BaselineID || slices.Contains(v.EchoIDs, other.ID)) {
				from, to := group[i], group[j]
				for k := range group {
					if group[k] == from {
						group[k] = to
					}
				}
			}
		}
	}
	return group
}

// Times of a trial outside warm-up and window: start, preload, read back and stop.
const (
	processOverhead = 180 * time.Millisecond  // three raftkv processes on two cores
	storeOverhead   = 1500 * time.Millisecond // other stores, such as etcd
	podOverhead     = 4 * time.Second         // new pods whose machines have the image
)

func estimateTrial(v *experiment.Variant, kind string, measure experiment.Measure) time.Duration {
	window := measure.Duration
	if kind == results.TrialProfile {
		window = measure.ProfileDuration
	}
	around := processOverhead
	switch {
	case v.Settings.Cluster.Topology == cluster.Kubernetes:
		around = podOverhead
	case driver.LookupSystem(v.Settings.Target) != nil:
		around = storeOverhead
	}
	return measure.Warmup + window + around
}

// Estimate estimates the number of trials of a run and their total time, to the second. With an objective
// both are upper limits.
func Estimate(
	m *experiment.Matrix, measure experiment.Measure, profiles bool, o *results.SLO,
) (trials int, d time.Duration) {
	repetitions := measure.Repetitions
	if o != nil {
		repetitions, profiles = o.MaxTrials+1, false
	}
	jobs := slices.Concat(schedule(m, repetitions, 0, profiles && measure.ProfileDuration > 0, 0)...)
	for i := 0; o != nil && i < len(m.Variants); i++ { // a closed loop after each increase of clients
		v := &m.Variants[i]
		for n := v.Settings.Load.Clients; n < m.MaxSearchClients(v); n *= analysis.ClientGrowthFactor {
			jobs = append(jobs, job{variant: i, kind: results.TrialSearch})
		}
	}
	d = minCalibrationTime(m, measure)
	for _, j := range jobs {
		d += estimateTrial(&m.Variants[j.variant], j.kind, measure)
	}
	return len(jobs), d.Round(time.Second)
}

// searchRates finds each variant's highest rate within the objective. Each round runs one trial of every
// undecided variant, in random order.
func (r *runner) searchRates(ctx context.Context) error {
	variants, searches := r.Matrix.Variants, map[string]*analysis.RateSearch{}
	for i := range variants {
		v := &variants[i]
		searches[v.ID] = analysis.NewRateSearch(r.run.SLO, &v.Variant)
		searches[v.ID].AllowClients(v.Settings.Load.Clients, r.Matrix.MaxSearchClients(v))
	}
	for round := 0; ; round++ {
		var groups [][]job
		for _, i := range experiment.ShuffledOrder(r.Seed, round, len(variants)) {
			if rate, more := searches[variants[i].ID].Next(); more {
				groups = append(groups, []job{{variant: i, repetition: round, kind: results.TrialSearch, rate: rate}})
			}
		}
		done := len(r.run.Trials)
		most := 1 + max(0, r.SLO.MaxTrials-round) // of this round and those that may follow
		r.groups = slices.Concat(r.groups[:done], slices.Repeat(groups, most))
		r.run.TrialsPlanned = len(r.groups)
		if len(groups) == 0 {
			return nil
		}
		for _, group := range groups {
			if err := r.measure(ctx, group); err != nil {
				return err
			}
		}
		for _, t := range r.run.Trials[done:] {
			searches[t.Variant].Observe(&t)
		}
		for i := range variants {
			variants[i].SetClients(searches[variants[i].ID].Clients())
		}
		r.run.SLO.Rates = []results.SearchResult{}
		for _, v := range r.run.MeasuredVariants() {
			r.run.SLO.Rates = append(r.run.SLO.Rates, searches[v.ID].Result())
		}
	}
}
