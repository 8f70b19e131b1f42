package lab

import (
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/transport"
)

// The typical time that a trial spends outside its warm-up and window, on starting the servers,
// preloading, reading back and shutting down.
const (
	ProcessOverhead = 180 * time.Millisecond  // three raftkv processes on two cores
	storeOverhead   = 1500 * time.Millisecond // other stores, such as etcd, which wait for their first election
	podOverhead     = 4 * time.Second         // new pods on machines that have already pulled the image
)

// startupFsyncs is about how many fsyncs in a row it takes to start three raftkv nodes with a WAL.
const startupFsyncs = 25

// The typical speed of three raftkv processes and their load on two cores.
const (
	typicalCores               = 2
	typicalOpsPerSecond        = 50e3
	typicalBatchedOpsPerSecond = 150e3
	typicalBytesPerSecond      = 200e6
	typicalRoundTrip           = 200 * time.Microsecond // between two nodes, without an emulated delay
	coldSlowdownPercent        = 150                    // time that the same work takes while the heap grows
)

// Cost returns how long the lab is expected to take for a list of batches. It serves only to
// inform the user.
func (p *Planner) Cost(plan []Batch) time.Duration {
	total := p.pacingCost(plan)
	for i := range plan {
		total += p.batchCost(&plan[i])
	}
	return total
}

// TrialTime returns the expected duration of one trial that is measured in one uninterrupted window,
// if nothing is extended.
func (p *Planner) TrialTime(v *experiment.Variant, window time.Duration) time.Duration {
	overhead := ProcessOverhead
	switch {
	case v.Settings.Cluster.Topology == cluster.Kubernetes:
		overhead = podOverhead
	case v.Settings.Driver().IsOtherStore:
		overhead = storeOverhead
	}
	overhead += p.diskDelayCost(&v.Settings) + p.preloadTransferCost(&v.Settings) + p.heapWarmupCost(&v.Settings)
	return p.plannedWarmup(&v.Settings) + window + overhead + p.preloadCost(&v.Settings)
}

// batchCost returns the time that the trials of a batch take.
func (p *Planner) batchCost(b *Batch) time.Duration {
	var total time.Duration
	for _, j := range b.Jobs {
		if isExpectedToBreak(&j.Variant.Settings) { // it is tried once, and ends early
			if j.Repetition == 1 {
				total += ProcessOverhead + 2*testbed.StallPollInterval
			}
			continue
		}
		if j.Variant.Settings.IsSimulated() {
			total += p.simulationCost(b, j)
			continue
		}
		total += p.TrialTime(j.Variant, b.Window)
		if len(b.Jobs) > 1 {
			total += p.interleavingCost(b, j)
		} else {
			total += p.extensionCost(b, j)
		}
	}
	return total
}

// isExpectedToBreak reports whether a variant will most likely run into a results.Limit. It only
// serves to estimate the duration of a run: such a variant is measured like any other.
func isExpectedToBreak(s *experiment.Settings) bool {
	// The writes of a closed loop are replicated in about two batches at a time.
	typicalAppend := float64(s.Load.Clients) * float64(s.MeanValueSize()) / 2
	isSaturated := s.Op == "put" && s.Load.Rate == 0 && s.Load.ThinkTime == 0
	path := s.WritePath()
	chunking := path.ChunkingStrategy()
	isUnbounded := !chunking.SplitsAppends() && !chunking.UsesChunkSize()
	stalls := isUnbounded && isSaturated && typicalAppend > float64(path.MaxMessageSize)
	return stalls || s.HasOversizedValues()
}

// preloadCost returns the time that raftkv takes to load the keys that the user asked for. The
// default number of keys is small enough to be part of a trial's overhead. Other stores are left
// out, because their speed is unknown and they may keep their keys from one trial to the next.
func (p *Planner) preloadCost(s *experiment.Settings) time.Duration {
	if !p.hasExplicitKeys(s) || p.maxRate(s) > 0 || s.Driver().IsOtherStore {
		return 0
	}
	keys := float64(s.Load.Keys)
	seconds := max(keys/typicalBatchedOpsPerSecond, keys*float64(s.MeanValueSize())/typicalBytesPerSecond)
	return time.Duration(seconds * float64(time.Second))
}

// preloadTransferCost returns the time that emulated bandwidths add to the preload.
func (p *Planner) preloadTransferCost(s *experiment.Settings) time.Duration {
	if !p.needsPreload(s) {
		return 0
	}
	return s.TransferTime(float64(s.Load.Keys)*float64(s.MeanValueSize()), 0)
}

// diskDelayCost returns the time that disk-delay adds to the start of a cluster and to its preload.
func (p *Planner) diskDelayCost(s *experiment.Settings) time.Duration {
	fsyncs := startupFsyncs
	if p.needsPreload(s) { // a put waits for the fsync in progress, and then for its own
		fsyncs += 2 * s.Load.Keys / max(preloadClients(s), bulkClients(s, s.Load.Keys, s.MeanValueSize()))
	}
	return time.Duration(fsyncs) * s.WritePath().DiskDelay
}

// pacingCost returns the time that a plan takes to preload and delete its keys, if a rate limits
// that. It assumes that consecutive trials with as many keys share them.
func (p *Planner) pacingCost(plan []Batch) time.Duration {
	var total time.Duration
	retainedKeys := 0
	for _, b := range plan {
		s := &b.Jobs[0].Variant.Settings // only an external store is paced, and its trials are not interleaved
		pass := p.maxRate(s).TimeFor(s.Load.Keys)
		if s.Load.Keys == retainedKeys {
			continue
		}
		if !p.needsPreload(s) { // only the keys that the load writes are deleted
			total += min(pass, p.experiment.Measure.Warmup+b.Window)
			continue
		}
		total += 2 * pass
		if !s.HasInserts() {
			retainedKeys = s.Load.Keys
		}
	}
	return total
}

// extensionCost returns the time that slow operations add to the TrialTime of a whole trial.
func (p *Planner) extensionCost(b *Batch, j Job) time.Duration {
	s := &j.Variant.Settings
	if s.Load.Rate > 0 {
		return 0
	}
	cfg := p.planLoad(s, j.Kind, b.Window)
	latency := estimateLatency(s)
	drain := min(latency, drainTimeout)
	warmup, window := cfg.LengthsFor(estimatePace(s))
	return warmup - cfg.Warmup + window - cfg.Duration + drain
}

// interleavingCost returns the time that an interleaved trial takes in addition to its TrialTime.
func (p *Planner) interleavingCost(b *Batch, j Job) time.Duration {
	v := j.Variant
	cfg := p.planLoad(&v.Settings, j.Kind, b.Window)
	latency := estimateLatency(&v.Settings)
	planned, count := planSlices(cfg.WindowFor(latency), latency)
	overrun := cfg.WindowFor(latency) - b.Window
	if b.Slicing == Short {
		planned, count = planLongSlices(b.Window, latency)
		skip, length := shortSliceTimes(latency, isSparseLoad(v.Settings.Load.Clients, latency))
		budget := b.Window - time.Duration(count)*planned
		overrun = max(0, minShortRounds*(skip+length+latency/2)-budget)
	}
	skip, length := longSliceTimes(planned, latency)
	// The warm-up and each slice end by waiting for the operations in flight.
	return latency + time.Duration(count)*(skip+length-planned+latency/2) + overrun
}

// heapWarmupCost returns the time that a trial takes to warm up its heaps.
func (p *Planner) heapWarmupCost(s *experiment.Settings) time.Duration {
	work := time.Duration(p.heapWarmupPuts(s)) * estimateCycle(s) / time.Duration(s.Load.Clients)
	return min(work*coldSlowdownPercent/100, maxHeapWarmup)
}

// estimateCycle returns a rough estimate of the time from one operation of a client to its next.
func estimateCycle(s *experiment.Settings) time.Duration {
	return estimateLatency(s) + s.Load.ThinkTime
}

// estimateLatency returns a rough estimate of a variant's mean latency in a closed loop.
func estimateLatency(s *experiment.Settings) time.Duration {
	path := s.WritePath()
	clients := float64(s.Load.Clients)
	bytesInFlight := clients * float64(s.MeanValueSize())
	seconds := max(clients/typicalOpsPerSecond, bytesInFlight/typicalBytesPerSecond)
	if cores := s.Cluster.Cores; cores > 0 {
		seconds *= typicalCores / cores
	} else if s.IsSimulated() { // computing is free
		seconds = 0
	}
	cfg := s.LoadConfig()
	replicatedBytes := bytesInFlight * (1 - cfg.ReadRatio - cfg.ScanRatio)
	seconds = max(seconds, s.TransferTime(replicatedBytes, bytesInFlight-replicatedBytes).Seconds())
	seconds += 2 * s.MeanClientDelay().Seconds()

	roundTrips := 1.0
	if path.PeerTransport == transport.PeerTransportUnary && path.ChunkSize > 0 { // each chunk waits for its response
		roundTrips = max(1, replicatedBytes/float64(path.ChunkSize))
	}
	roundTrip := 2*path.LinkDelay + typicalRoundTrip
	fsyncs := min(clients, 2) // a put waits for the fsync in progress, and then for its own
	seconds += fsyncs * path.DiskDelay.Seconds()
	return time.Duration(seconds*float64(time.Second) + roundTrips*float64(roundTrip))
}
