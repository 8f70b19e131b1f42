package runner

import (
	"slices"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// maxGroupSize is the maximum number of clusters that are up at the same time. gRPC closes a
// connection that has been unresponsive for 15 s, so every suspended cluster must get a time slice
// before then.
const maxGroupSize = 24

// job is a trial that has been scheduled.
type job struct {
	variant    int          // index in Matrix.Variants
	repetition int          // 0 for a profiling trial; in an SLO search, the round
	kind       string       // such as results.TrialMeasured
	rate       float64      // offered load that an SLO search tries, in operations per second, or 0
	profile    *profilePlan // nil unless this is a profiling trial
}

// countTrials returns the number of trials in the groups.
func countTrials(groups [][]job) int {
	n := 0
	for _, group := range groups {
		n += len(group)
	}
	return n
}

// restOfRepetition returns the groups that follow the first one in the same repetition.
func restOfRepetition(groups [][]job) [][]job {
	end := 1
	for end < len(groups) && groups[end][0].repetition == groups[0][0].repetition {
		end++
	}
	return groups[1:end]
}

// schedule returns the groups of all repetitions in order.
func schedule(m *experiment.Matrix, repetitions int, seed uint64, memory setting.Size) [][]job {
	var groups [][]job
	for repetition := 1; repetition <= repetitions; repetition++ {
		groups = append(groups, scheduleRepetition(m, repetition, seed, memory, nil)...)
	}
	return groups
}

// scheduleRepetition returns the groups of one repetition in an order that is shuffled by the seed.
// It omits the variants whose IDs are in eliminated.
//
// Variants that are compared with each other share a group, as far as their nodes fit into memory.
// If memory is 0, every trial is a group of its own.
func scheduleRepetition(
	m *experiment.Matrix, repetition int, seed uint64, memory setting.Size, eliminated map[string]bool,
) [][]job {
	order := experiment.ShuffledOrder(seed, repetition, len(m.Variants))
	order = slices.DeleteFunc(order, func(i int) bool { return eliminated[m.Variants[i].ID] })

	setOf := comparisonSets(m, memory > 0)
	jobsBySet := map[int][]job{}
	for _, i := range order {
		j := job{variant: i, repetition: repetition, kind: results.TrialMeasured}
		jobsBySet[setOf[i]] = append(jobsBySet[setOf[i]], j)
	}

	var groups [][]job
	for _, i := range order {
		if jobs := jobsBySet[setOf[i]]; len(jobs) > 0 {
			groups = append(groups, splitIntoGroups(m, jobs, memory)...)
			delete(jobsBySet, setOf[i])
		}
	}
	return groups
}

// splitIntoGroups splits jobs into groups of similar size, as many as maxGroupSize and the memory
// require.
func splitIntoGroups(m *experiment.Matrix, jobs []job, memory setting.Size) [][]job {
	parts := ceilDiv(len(jobs), maxGroupSize)
	if memory > 0 {
		_, required := requiredResources(m, jobs)
		parts = min(max(parts, int(ceilDiv(required, memory))), len(jobs))
	}
	return slices.Collect(slices.Chunk(jobs, ceilDiv(len(jobs), parts)))
}

func ceilDiv[T int | setting.Size](a, b T) T { return (a + b - 1) / b }

// comparisonSets partitions the variants into sets that are compared with each other: a baseline,
// the variants that refer to it, and their ceilings. It returns the number of each variant's set.
// Without interleaving, every variant is a set of its own.
//
// A plain-TCP reference joins only the first set that refers to it. If it merged several, they might
// no longer qualify for short slices.
func comparisonSets(m *experiment.Matrix, interleaved bool) []int {
	setOf := make([]int, len(m.Variants))
	for i := range setOf {
		setOf[i] = i
	}
	if !interleaved {
		return setOf
	}

	merge := func(from, to int) {
		for i := range setOf {
			if setOf[i] == from {
				setOf[i] = to
			}
		}
	}
	for j, other := range m.Variants {
		if i := slices.IndexFunc(m.Variants, func(v experiment.Variant) bool { return v.TCPID == other.ID }); i >= 0 {
			merge(setOf[j], setOf[i])
		}
	}
	for i, v := range m.Variants {
		for j, other := range m.Variants {
			if other.ID == v.BaselineID || slices.Contains(v.EchoIDs, other.ID) {
				merge(setOf[i], setOf[j])
			}
		}
	}
	return setOf
}
