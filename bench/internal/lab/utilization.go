package lab

import (
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/results"
)

// recordUtilization sets the utilization of a trial whose processes have used their recorded CPU time
// within the given time.
func (t *trial) recordUtilization(elapsed time.Duration, busy *testbed.BusyPeriods) {
	t.result.Utilization = t.utilization(&t.result, elapsed, busy)
}

// utilization returns the utilization in a time within which the processes of r have used their CPU time.
func (t *trial) utilization(r *results.Trial, elapsed time.Duration, busy *testbed.BusyPeriods) results.Utilizations {
	if t.spec.IsSimulated() { // its nodes share no cores
		return busy.Busiest()
	}
	topology := t.spec.Cluster.Topology
	kind := results.ResourceCPU
	if topology == cluster.External || topology == cluster.Kubernetes || t.generator.addr != "" {
		kind = results.ResourceGeneratorCPU
	}
	available := elapsed * time.Duration(t.notes.run.Environment.Cores)
	return append(cpuUtilization(r, kind, available), busy.Busiest()...)
}

// cpuUtilization returns the part of the available CPU time that a trial has used, or nil if that is
// unknown. If the trial has used more, as a container's quota allows for a moment, it is the available
// time that is unknown.
func cpuUtilization(r *results.Trial, kind results.ResourceKind, available time.Duration) results.Utilizations {
	seconds, isKnown := r.CPUSeconds()
	if kind == results.ResourceGeneratorCPU {
		seconds = r.Processes[results.ProcessGenerator].CPUS
		isKnown = seconds > 0
	}
	if !isKnown || seconds > available.Seconds() {
		return nil
	}
	return results.Utilizations{{Resource: results.Resource{Kind: kind}, Busy: seconds / available.Seconds()}}
}
