package lab

import (
	"runtime"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// The typical real time that a simulation of three nodes takes. It serves only to inform the user.
const (
	simulatedStartCost     = 500 * time.Millisecond
	simulatedSecondCost    = 20 * time.Millisecond   // for the timers and heartbeats of a virtual second
	simulatedRoundCost     = 1500 * time.Microsecond // for the messages that concurrent operations share
	simulatedCallCost      = 100 * time.Microsecond  // for an operation with an RPC of its own
	simulatedBatchedCost   = 25 * time.Microsecond   // for an operation with client-side batching
	simulatedMegabyteCost  = 10 * time.Millisecond
	simulatedCostNodeCount = 3
	// A bandwidth releases data in small pieces. That costs simulatedTransferShare of the virtual time in
	// which it is busy, but at most maxTransferFactor times as much as the bytes themselves.
	simulatedTransferShare = 0.4
	maxTransferFactor      = 8
)

// simulationCost returns the real time that a simulated trial adds to its run.
func (p *Planner) simulationCost(b *Batch, j Job) time.Duration {
	s := &j.Variant.Settings
	cfg := p.planLoad(s, j.Kind, b.Window)
	pace := estimatePace(s)
	warmup, window := cfg.LengthsFor(pace)
	cost := simulatedStartCost + simulatedLoadCost(s, pace, warmup+window)
	if p.needsPreload(s) {
		cost += simulatedPreloadCost(s, s.Load.Keys)
	}
	return cost / time.Duration(p.expectedSimulations(j))
}

// expectedSimulations returns how many trials are expected to run at once while that of a job does.
func (p *Planner) expectedSimulations(j Job) int {
	s := &j.Variant.Settings
	// The leader does about a quarter of all the computing, so this amount occupies a quarter of its cores.
	isBusy := simulatedLoadCost(s, estimatePace(s), time.Second).Seconds() > s.Cluster.Cores
	if s.Cluster.HasCPUs() && (j.Repetition == 1 || isBusy) {
		return 1
	}
	trials := len(p.matrix.Variants) * max(1, p.experiment.Measure.Repetitions)
	return p.maxSimulations(min(trials, runtime.GOMAXPROCS(0)))
}

// estimatePace returns a rough estimate of how fast a variant's load is.
func estimatePace(s *experiment.Settings) load.Pace {
	if s.Load.Rate > 0 {
		return paceAt(s, s.Load.Rate)
	}
	return paceAt(s, float64(s.Load.Clients)/estimateCycle(s).Seconds())
}

// paceAt returns the pace of a variant's load at a positive throughput.
func paceAt(s *experiment.Settings, throughput float64) load.Pace {
	if s.Load.Rate > 0 { // the latency is unknown, but operations that do not overlap share nothing
		return load.Pace{Latency: max(estimateLatency(s), scale(time.Second, 1/throughput)), Throughput: throughput}
	}
	return load.Pace{Latency: scale(time.Second, float64(s.Load.Clients)/throughput), Throughput: throughput}
}

// simulatedLoadCost returns the real time that it takes to simulate a load for a length of virtual time.
func simulatedLoadCost(s *experiment.Settings, pace load.Pace, length time.Duration) time.Duration {
	operation := simulatedCallCost
	if s.Client.Calls == results.CallsBatched {
		operation = simulatedBatchedCost
	}
	operation += simulatedBytesCost(s, s.Sizing().BytesPerOperation)
	rounds := scale(simulatedRoundCost, 1/pace.Latency.Seconds())
	return scale(simulatedSecondCost+rounds+scale(operation, pace.Throughput), length.Seconds())
}

// simulatedPreloadCost returns the real time that it takes to preload a number of keys in a simulation.
func simulatedPreloadCost(s *experiment.Settings, keys int) time.Duration {
	return time.Duration(keys) * (simulatedBatchedCost + simulatedBytesCost(s, float64(s.MeanValueSize())))
}

// simulatedBytesCost returns the real time that it takes to replicate values of a total size.
func simulatedBytesCost(s *experiment.Settings, bytes float64) time.Duration {
	cost := scale(simulatedMegabyteCost, bytes/1e6*float64(s.Cluster.Nodes)/simulatedCostNodeCount)
	return cost + min(scale(s.TransferTime(bytes, 0), simulatedTransferShare), maxTransferFactor*cost)
}

func scale(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }
