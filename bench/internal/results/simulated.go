package results

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/results/param"
	"raftlab/internal/xslices"
)

// IsSimulated reports whether the variant's trials ran in virtual time.
func (v *Variant) IsSimulated() bool { return v.Has(param.TopologySimulated) }

// Cores returns the cores of each simulated node, beginning with the first leader. A node with 0 computes
// for free, as all do in a run that has not recorded the setting. It returns nil for a variant in real time.
func (v *Variant) Cores() []float64 {
	if !v.IsSimulated() {
		return nil
	}
	var all []float64
	for i := range v.nodeCount() {
		all = append(all, param.Cores.OfNode(v.Config, i+1))
	}
	return all
}

func (v *Variant) nodeCount() uint64 {
	const maxNodes = 255 // a corrupt record must not exhaust the memory
	return uint64(min(max(1, param.Nodes.Of(v.Config)), maxNodes))
}

// HasFreeCPU reports whether the variant is simulated, and computing takes no time on any of its nodes.
func (v *Variant) HasFreeCPU() bool { return v.IsSimulated() && slices.Max(v.Cores()) == 0 }

// Simulation says which kinds of time and CPU some variants have.
type Simulation struct {
	hasReal   bool
	simulated []*Variant // only Note needs their cores, which are slow to look up
}

// SimulationOf describes the measured variants of a run.
func SimulationOf(run *Run) *Simulation {
	s := &Simulation{}
	for _, v := range run.MeasuredVariants() {
		s.Add(v)
	}
	return s
}

// Add includes a variant.
func (s *Simulation) Add(v *Variant) {
	if v.IsSimulated() {
		s.simulated = append(s.simulated, v)
	} else {
		s.hasReal = true
	}
}

// IsTotal reports whether there are only simulated variants.
func (s *Simulation) IsTotal() bool { return len(s.simulated) > 0 && !s.hasReal }

// IsPartial reports whether there are variants in both real and virtual time.
func (s *Simulation) IsPartial() bool { return len(s.simulated) > 0 && s.hasReal }

// Label returns "simulated", "partly simulated" or "".
func (s *Simulation) Label() string {
	switch {
	case s.IsTotal():
		return "simulated"
	case s.IsPartial():
		return "partly simulated"
	}
	return ""
}

// Note is what the heading of a report and every file say: the label, and whether computing is free.
func (s *Simulation) Note() string {
	hasFreeNode := func(v *Variant) bool { return slices.Contains(v.Cores(), 0) }
	switch {
	case !slices.ContainsFunc(s.simulated, hasFreeNode):
		return s.Label()
	case s.hasReal, !xslices.All(s.simulated, (*Variant).HasFreeCPU):
		return s.Label() + ": computing takes no time with cores=0"
	}
	return s.Label() + ": computing takes no time"
}

// minCPUShare is the share of the time from which the CPU matters to a simulated result. An error of 40% in
// the CPU time then moves the result by 10%, which is the margin of a verdict.
const minCPUShare = 0.25

// DependsOnMachine reports whether the speed and the load of the machine may have affected a trial of the
// variant, in a run with the given primary metric. In a simulation, they act only through the nodes' cores,
// as far as the scaling to a standard core misses them.
func (v *Variant) DependsOnMachine(t *Trial, metric string) bool {
	if v.HasFreeCPU() {
		return false
	}
	cpus := t.Utilization.Of(ResourceNodeCPU)
	// A catch-up may saturate a CPU for too short a time to show in the utilization.
	timesCatchUp := metric == MetricCatchUp || t.CatchUpUsage != nil
	if !v.IsSimulated() || len(cpus) == 0 || metric == MetricLeaderCPU || timesCatchUp {
		return true
	}
	// A light load leaves the CPU idle even if its latency is all computing. So only the share of the time
	// with an operation in flight counts, which follows from Little's law.
	inFlight := t.OpsPerS * float64(t.Response[AllOperations].P50Ns) / 1e9
	return cpus[0].Busy >= minCPUShare*min(1, inFlight)
}

// CatchesUpIdly reports whether a simulated trial has a catch-up in which no node's CPU was busy enough to matter.
func (t *Trial) CatchesUpIdly() bool {
	if t.CatchUpUsage == nil {
		return false
	}
	cpus := t.CatchUpUsage.Utilization.Of(ResourceNodeCPU)
	return len(cpus) > 0 && cpus[0].Busy < minCPUShare
}

// maxUsableCores is about how many cores a real leader can keep busy before Raft's single goroutine is its
// limit. It follows from Amdahl's law, because that goroutine takes about an eighth of a leader's CPU time.
const maxUsableCores = 8

// IsOptimistic reports whether a metric is a rate, or the latency of an open loop, that a simulated CPU has limited
// in a trial of the variant, or that took more cores than a real node can use. That model leaves out the kernel and
// scales perfectly with cores, so a real node is usually slower.
func (v *Variant) IsOptimistic(t *Trial, m *Metric) bool {
	var usage Utilizations
	switch cmp.Or(m.ShareOf, m.Key) {
	case MetricThroughput, MetricBytesPerSecond:
		if v.Rate() == 0 || t.Overloaded { // otherwise the offered rate is the limit
			usage = t.Utilization
		}
	case MetricJoinBytes, MetricJoinKeys:
		if t.CatchUpUsage != nil {
			usage = t.CatchUpUsage.Utilization
		}
	default:
		if m.isResponseTime() && v.Rate() > 0 { // a real node may not even sustain the rate
			usage = t.Utilization
		}
	}
	return slices.ContainsFunc(usage.Of(ResourceNodeCPU), func(cpu Utilization) bool {
		return cpu.IsSaturated() || cpu.Busy*param.Cores.OfNode(v.Config, cpu.Node) > maxUsableCores
	})
}

// MachineDependentVariants returns the IDs of the variants for which [Variant.DependsOnMachine] holds in
// any measured trial.
func (r *Run) MachineDependentVariants() []string {
	var ids []string
	for i := range r.Variants {
		v := &r.Variants[i]
		depends := func(t *Trial) bool { return v.DependsOnMachine(t, r.Experiment.Metric) }
		if slices.ContainsFunc(r.TrialsOf(v.ID, TrialMeasured), depends) {
			ids = append(ids, v.ID)
		}
	}
	return ids
}
