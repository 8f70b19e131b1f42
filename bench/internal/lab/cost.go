package lab

import (
	"cmp"
	"math"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/load"
	"raftlab/transport"
)

// The typical time that a trial spends outside its warm-up and window, on starting the servers,
// preloading, reading back and shutting down.
const (
	ProcessOverhead  = 180 * time.Millisecond  // three raftkv processes on two cores
	storeOverhead    = 400 * time.Millisecond  // other stores, such as etcd, without the wait for their start
	externalOverhead = 1500 * time.Millisecond // other stores at --endpoints, whose keys must be deleted
	podOverhead      = 4 * time.Second         // new pods on machines that have already pulled the image
)

// startupFsyncs is about how many fsyncs in a row it takes to start three raftkv nodes with a WAL.
const startupFsyncs = 25

// What is expected of another store, as long as the run has not observed it.
const (
	typicalStartTime = 1100 * time.Millisecond
	storeSlowdown    = 5                     // its latency, relative to that of raftkv
	storeSwitchTime  = 15 * time.Millisecond // to find its processes before and after a time slice
)

// The typical speed of three raftkv processes and their load on two cores.
const (
	typicalOpsPerSecond        = 50e3
	typicalBatchedOpsPerSecond = 150e3
	typicalBytesPerSecond      = 200e6
	typicalRoundTrip           = 200 * time.Microsecond // between two nodes, without a simulated delay
	coldSlowdownPercent        = 150                    // time that the same work takes while the heap grows
)

// Cost returns how long the lab is expected to take for a list of batches. It serves only to
// inform the user.
func (p *Planner) Cost(plan []Batch) time.Duration {
	total := p.startCost(plan) + p.pacingCost(plan)
	for i := range plan {
		total += p.batchCost(&plan[i])
	}
	return total
}

// StartTime returns how long jobs are expected to wait for other stores that they start together. The
// start of a target that is ready at once is part of [Planner.TrialTime].
func (p *Planner) StartTime(jobs ...Job) time.Duration {
	var longest time.Duration
	for _, j := range storeJobs(jobs) {
		took, timed := p.startTimes[j.Variant.Settings.Target]
		if !timed {
			took = typicalStartTime
		}
		longest = max(longest, took)
	}
	return longest
}

// TrialTime returns the expected duration of one trial that is measured in one uninterrupted window.
// It leaves out the [Planner.StartTime].
func (p *Planner) TrialTime(v *experiment.Variant, window time.Duration, policy Policy) time.Duration {
	overhead := ProcessOverhead
	switch {
	case v.Settings.Cluster.Topology == cluster.Kubernetes:
		overhead = podOverhead
	case StartsStore(v):
		overhead = storeOverhead
	case !v.Settings.Driver().IsRaftkv():
		overhead = externalOverhead
	}
	overhead += p.diskDelayCost(&v.Settings)
	return p.Warmup(v, policy) + window + overhead + p.preloadCost(&v.Settings)
}

// CalibrationCost returns the shortest time that [Lab.Calibrate] is expected to take for a batch.
func (p *Planner) CalibrationCost(b Batch) time.Duration {
	minIntervals, _ := p.observationLimits()
	loadTime := time.Duration(minIntervals) * warmupInterval
	if b.Slicing != Whole {
		loadTime += minSlices * (1 + restingSlices) * (minSkip + minSliceLength)
	}

	pilots := map[string]time.Duration{} // by what they calibrate
	for _, j := range b.Jobs {
		switch v := j.Variant; {
		case p.needsObservation(v, &b):
			pilots[p.calibrationKey(v, b.Policy)] = p.StartTime(j) + loadTime
		case p.needsPilot(v, &b):
			pilots[v.Settings.Target] = p.StartTime(j)
		}
	}
	var total time.Duration
	for _, took := range pilots {
		total += took
	}
	return total
}

// startCost returns the time that a plan spends waiting for other stores to start.
func (p *Planner) startCost(plan []Batch) time.Duration {
	var total time.Duration
	var spares []Job // the jobs whose clusters have been started, or passed on
	for i := range plan {
		b := &plan[i]
		isProvided := func(j Job) bool { return slices.Contains(spares, j) }
		if !slices.ContainsFunc(b.Jobs, isProvided) {
			total += p.StartTime(b.Jobs...)
			spares = append(spares, p.startedTogether(b, len(spares) > 0)...)
		}

		spares = slices.DeleteFunc(spares, func(j Job) bool { return slices.Contains(b.Jobs, j) })
		if len(p.reusableVariants(b)) > 0 {
			spares = append(spares, b.Upcoming[0]...)
		}
	}
	return total
}

// batchCost returns the time that the trials of a batch take once their stores have started.
func (p *Planner) batchCost(b *Batch) time.Duration {
	var total time.Duration
	heapWarmups := p.heapWarmupCosts(b.Jobs)
	for i, j := range b.Jobs {
		if isExpectedToBreak(&j.Variant.Settings) { // it is tried once, and ends early
			if j.Repetition == 1 {
				total += ProcessOverhead + 2*testbed.StallPollInterval
			}
			continue
		}
		total += p.TrialTime(j.Variant, b.Window, b.Policy)
		if len(b.Jobs) > 1 && b.Slicing != Sustained {
			total += p.interleavingCost(b, j.Variant) + heapWarmups[i]
		}
	}
	return total
}

// isExpectedToBreak reports whether a variant will most likely run into a results.Limit. It only
// serves to estimate the duration of a run: such a variant is measured like any other.
func isExpectedToBreak(s *experiment.Settings) bool {
	// The writes of a closed loop are replicated in about two batches at a time.
	typicalAppend := float64(s.Load.Clients) * float64(s.MeanValueSize()) / 2
	isSaturated := s.Op == "put" && s.Load.Rate == 0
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
	if !p.hasExplicitKeys(s) || p.maxRate(s) > 0 || !s.Driver().IsRaftkv() {
		return 0
	}
	keys := float64(s.Load.Keys)
	seconds := max(keys/typicalBatchedOpsPerSecond, keys*float64(s.MeanValueSize())/typicalBytesPerSecond)
	return time.Duration(seconds * float64(time.Second))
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
		throttle := load.Throttle{Rate: p.maxRate(s)}
		pass := throttle.TimeFor(s.Load.Keys)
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

// interleavingCost returns the time that an interleaved trial takes in addition to its TrialTime.
func (p *Planner) interleavingCost(b *Batch, v *experiment.Variant) time.Duration {
	latency := estimateLatency(&v.Settings)
	var switchTime time.Duration
	if StartsStore(v) {
		latency = cmp.Or(p.steadyLatency(v, b.Policy), storeSlowdown*latency)
		switchTime = storeSwitchTime
	}
	skip, length, rounds := planSlices(b.Slicing, b.Window, latency)
	if b.Slicing.isShort() { // the short slices keep to their budget
		_, rounds = planLongSlices(b.Window, latency)
	}
	// A slice waits for an operation that starts after its skipped part, however long that takes.
	slice := max(skip+length+latency/2, 2*latency)
	// A trial whose operations take longer than a slice gets fewer slices.
	total := time.Duration(rounds) * length
	count := time.Duration(math.Ceil(float64(total) / float64(max(length, latency))))
	// The warm-up also ends by waiting for the operations in flight.
	return latency + count*(slice+switchTime) - total
}

// heapWarmupCosts returns the time by which filling its heaps extends the warm-up of each of the
// interleaved jobs.
func (p *Planner) heapWarmupCosts(jobs []Job) []time.Duration {
	costs := make([]time.Duration, len(jobs))
	for i, j := range jobs {
		s := &j.Variant.Settings
		work := time.Duration(heapWarmupOperations(s)) * estimateLatency(s) / time.Duration(s.Load.Clients)
		if s.WritePath().LinkBandwidth == 0 { // otherwise the nodes have time to spare for page faults
			work = work * coldSlowdownPercent / 100
		}
		costs[i] = max(0, work-p.experiment.Measure.Warmup)
	}
	if !p.warmsUpHeaps(costs) {
		clear(costs)
	}
	for i := range costs {
		costs[i] = min(costs[i], maxHeapWarmup)
	}
	return costs
}

// estimateLatency returns a rough estimate of a variant's mean latency in a closed loop, on two cores.
func estimateLatency(s *experiment.Settings) time.Duration {
	path := s.WritePath()
	clients := float64(s.Load.Clients)
	bytesInFlight := clients * float64(s.MeanValueSize())
	seconds := max(clients/typicalOpsPerSecond, bytesInFlight/typicalBytesPerSecond)
	if bandwidth := float64(path.LinkBandwidth); bandwidth > 0 {
		seconds = max(seconds, bytesInFlight/bandwidth)
	}

	roundTrips := 1.0
	if path.PeerTransport == transport.PeerTransportUnary && path.ChunkSize > 0 { // each chunk waits for its response
		roundTrips = max(1, bytesInFlight/float64(path.ChunkSize))
	}
	roundTrip := 2*path.LinkDelay + typicalRoundTrip
	fsyncs := min(clients, 2) // a put waits for the fsync in progress, and then for its own
	seconds += fsyncs * path.DiskDelay.Seconds()
	return time.Duration(seconds*float64(time.Second) + roundTrips*float64(roundTrip))
}
