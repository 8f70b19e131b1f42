package runner

import (
	"cmp"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	slostudy "raftlab/bench/internal/study/slo"
	"raftlab/kv/setting"
	"raftlab/transport"
)

// The typical time that a trial spends outside its warm-up and window, on starting the servers,
// preloading, reading back and shutting down.
const (
	processOverhead  = 180 * time.Millisecond  // three raftkv processes on two cores
	storeOverhead    = 400 * time.Millisecond  // other stores, such as etcd, without the wait for their start
	externalOverhead = 1500 * time.Millisecond // other stores at --endpoints, whose keys must be deleted
	podOverhead      = 4 * time.Second         // new pods on machines that have already pulled the image
)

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

// Estimate returns the expected number of trials of a run and its duration, rounded to seconds. For
// an SLO search, both are upper bounds. It needs only the experiment, the matrix and the options that
// affect the schedule.
func Estimate(opts Options) (trials int, duration time.Duration) {
	trials, duration = estimate(&opts)
	for _, d := range opts.estimateProfiles() {
		trials++
		duration += d
	}
	return trials, duration.Round(time.Second)
}

// estimate is like Estimate, without the profiling trials.
func estimate(opts *Options) (trials int, duration time.Duration) {
	m := opts.Matrix
	measure := opts.Experiment.Measure
	slo := opts.SLO
	repetitions := measure.Repetitions
	if slo != nil {
		repetitions = slo.MaxTrials + 1
	}
	interleaved := !opts.needsSequentialTrials()
	var memory setting.Size
	if interleaved {
		memory = memoryForNodes(0)
	}
	groups := schedule(m, repetitions, opts.Seed, memory)
	if slo != nil {
		// Each time a search adds clients, it runs another closed-loop trial.
		for i := range m.Variants {
			v := &m.Variants[i]
			for n := v.Settings.Load.Clients; n < m.MaxSearchClients(v); n *= slostudy.ClientGrowthFactor {
				groups = append(groups, []job{{variant: i, kind: results.TrialSearch}})
			}
		}
	}

	jobs := slices.Concat(groups...)
	duration = opts.calibrationTime() + opts.estimateStarts(groups) + opts.estimatePacing(jobs)
	short := opts.shortSliceVariants()
	heapWarmups := estimateHeapWarmups(m, measure)
	for _, j := range jobs {
		v := &m.Variants[j.variant]
		if isExpectedToBreak(&v.Settings) { // it is tried once, and ends early
			if j.repetition == 1 {
				duration += processOverhead + 2*stallPollInterval
			}
			continue
		}
		duration += opts.estimateTrial(v, measure.Duration)
		if interleaved && j.kind == results.TrialMeasured {
			duration += opts.estimateInterleaving(v, short[j.variant]) + heapWarmups[j.variant]
		}
	}
	return len(jobs), duration.Round(time.Second)
}

// estimateStarts returns the time that a schedule spends waiting for other stores to start. It
// follows the decisions of provideClusters.
func (o *Options) estimateStarts(groups [][]job) time.Duration {
	var total time.Duration
	observed := map[string]bool{} // by warmupKey
	startedAhead := 0
	for i, group := range groups {
		stores := o.storeJobs(group)
		needsFreshCluster := i == 0 || o.SLO != nil
		for _, j := range stores {
			key := warmupKey(o.Experiment, o.Matrix, &o.Matrix.Variants[j.variant])
			if observed[key] || o.Experiment.Measure.FixedWarmup {
				continue
			}
			observed[key] = true
			needsFreshCluster = true
			if len(stores) > 1 {
				pilots := max(1, len(o.warmups[key].durations))
				total += time.Duration(pilots) * o.startTime([]job{j})
			}
		}

		switch {
		case startedAhead > 0:
			startedAhead--
		case needsFreshCluster:
			total += o.startTime(group)
		case len(o.reusableVariants(groups[i-1], group)) == 0:
			total += o.startTime(group)
			if o.startsAhead(group[0]) {
				startedAhead = min(len(restOfRepetition(groups[i:])), maxStartsAhead-1)
			}
		}
	}
	return total
}

// startTime returns how long a group is expected to wait for other stores that it starts together.
func (o *Options) startTime(group []job) time.Duration {
	var longest time.Duration
	for _, j := range group {
		longest = max(longest, o.storeStartTime(&o.Matrix.Variants[j.variant]))
	}
	return longest
}

// storeStartTime returns how long a variant's store is expected to take to start. It is 0 for a
// built-in target, whose start is part of its overhead.
func (o *Options) storeStartTime(v *experiment.Variant) time.Duration {
	if !startsStore(v) {
		return 0
	}
	if timed, ok := o.startTimes[v.Settings.Target]; ok {
		return timed
	}
	return typicalStartTime
}

// estimateTrial returns the expected duration of one trial that is measured in one uninterrupted
// window. It leaves out the startTime.
func (o *Options) estimateTrial(v *experiment.Variant, window time.Duration) time.Duration {
	overhead := processOverhead
	switch {
	case v.Settings.Cluster.Topology == cluster.Kubernetes:
		overhead = podOverhead
	case startsStore(v):
		overhead = storeOverhead
	case !v.Settings.Driver().ReadyOnStart:
		overhead = externalOverhead
	}
	warmup := o.Experiment.Measure.Warmup + o.extraWarmup(warmupKey(o.Experiment, o.Matrix, v))
	return warmup + window + overhead + o.estimatePreload(&v.Settings)
}

// estimatePreload returns the time that raftkv takes to load the keys that the user asked for. The
// default number of keys is small enough to be part of a trial's overhead. Other stores are left
// out, because their speed is unknown and they may keep their keys from one trial to the next.
func (o *Options) estimatePreload(s *experiment.Settings) time.Duration {
	if !o.hasExplicitKeys(s) || o.maxRate(s) > 0 || !s.Driver().SupportsBatching {
		return 0
	}
	keys := float64(s.Load.Keys)
	seconds := max(keys/typicalBatchedOpsPerSecond, keys*float64(s.MeanValueSize())/typicalBytesPerSecond)
	return time.Duration(seconds * float64(time.Second))
}

// estimatePacing returns the time that the jobs take to preload and delete their keys, if a rate
// limits that. It assumes that consecutive trials with as many keys share them.
func (o *Options) estimatePacing(jobs []job) time.Duration {
	measure := o.Experiment.Measure
	var total time.Duration
	retainedKeys := 0
	for _, j := range jobs {
		s := &o.Matrix.Variants[j.variant].Settings
		throttle := load.Throttle{Rate: o.maxRate(s)}
		pass := throttle.TimeFor(s.Load.Keys)
		if s.Load.Keys == retainedKeys {
			continue
		}
		if !o.needsPreload(s) { // only the keys that the load writes are deleted
			total += min(pass, measure.Warmup+measure.Duration)
			continue
		}
		total += 2 * pass
		if !s.HasInserts() {
			retainedKeys = s.Load.Keys
		}
	}
	return total
}

// estimateInterleaving returns the time that an interleaved trial takes in addition to estimateTrial.
func (o *Options) estimateInterleaving(v *experiment.Variant, short bool) time.Duration {
	measure := o.Experiment.Measure
	latency := estimateLatency(&v.Settings)
	var switchTime time.Duration
	if startsStore(v) {
		latency = cmp.Or(o.warmups[warmupKey(o.Experiment, o.Matrix, v)].latency, storeSlowdown*latency)
		switchTime = storeSwitchTime
	}
	skip, length, rounds := o.planSlices(measure.Duration, latency)
	if short { // the short slices keep to their budget
		_, rounds = planLongSlices(measure.Duration, latency)
	}
	// A slice waits for an operation that starts after its skipped part, however long that takes.
	slice := max(skip+length+latency/2, 2*latency)
	// The warm-up also ends by waiting for the operations in flight.
	return latency + time.Duration(rounds)*(slice-length+switchTime)
}

// estimateHeapWarmups returns the time by which filling its heaps extends the warm-up of each
// variant. As in needsHeapWarmup, the typical variant decides for all that are interleaved with it.
func estimateHeapWarmups(m *experiment.Matrix, measure experiment.Measure) []time.Duration {
	setOf := comparisonSets(m, true)
	warmups := make([]time.Duration, len(m.Variants))
	bySet := map[int][]time.Duration{}
	for i := range m.Variants {
		s := &m.Variants[i].Settings
		work := time.Duration(heapWarmupOperations(s)) * estimateLatency(s) / time.Duration(s.Load.Clients)
		if s.Node.LinkBandwidth == 0 { // otherwise the nodes have time to spare for page faults
			work = work * coldSlowdownPercent / 100
		}
		if remaining := work - measure.Warmup; remaining > 0 && !measure.FixedWarmup {
			warmups[i] = min(remaining, maxHeapWarmup)
			bySet[setOf[i]] = append(bySet[setOf[i]], remaining)
		}
	}
	for i := range warmups {
		if warmups[i] > 0 && median(bySet[setOf[i]]) > maxHeapWarmup {
			warmups[i] = 0
		}
	}
	return warmups
}

// estimateLatency returns a rough estimate of a variant's mean latency in a closed loop, on two cores.
func estimateLatency(s *experiment.Settings) time.Duration {
	clients := float64(s.Load.Clients)
	bytesInFlight := clients * float64(s.MeanValueSize())
	seconds := max(clients/typicalOpsPerSecond, bytesInFlight/typicalBytesPerSecond)
	if bandwidth := float64(s.Node.LinkBandwidth); bandwidth > 0 {
		seconds = max(seconds, bytesInFlight/bandwidth)
	}

	roundTrips := 1.0
	if s.Node.PeerTransport == transport.PeerTransportUnary && s.Node.ChunkSize > 0 { // each chunk waits for its response
		roundTrips = max(1, bytesInFlight/float64(s.Node.ChunkSize))
	}
	roundTrip := 2*s.Node.LinkDelay + typicalRoundTrip
	return time.Duration(seconds*float64(time.Second) + roundTrips*float64(roundTrip))
}
