package runner

import (
	"context"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/kv/node"
)

// Nearly all the noise of a comparison comes from the machine, whose speed changes within tens of
// milliseconds. The shorter the slices, the more of it is common to all clusters and cancels out.
// But short slices distort absolute results: they moved throughput by -8% to +22%. So each trial
// spends a fifth of its time in long slices, which give its latencies and the absolute level of
// throughput, and the rest in short slices, which give the ratios between the variants.

const (
	// minShortSlicesDuration is the shortest duration of a trial that has room for both kinds of
	// slices.
	minShortSlicesDuration = time.Second
	// longSlicesFraction is the fraction of a trial's duration that its long slices take together.
	longSlicesFraction = 0.2
	minLongSlices      = 2
	// maxLongSliceLength limits how long the other clusters stay suspended; see maxGroupSize.
	maxLongSliceLength = 400 * time.Millisecond

	// A short slice is measured in multiples of its own cluster's mean latency. If it held fewer
	// response times of a slow cluster than of a fast one, the slow one would look faster than it is.
	shortSkipLatencies  = 2
	shortSliceLatencies = 6
	minShortSkip        = 5 * time.Millisecond
	minShortSliceLength = 15 * time.Millisecond

	// A few clients with slow operations build up no queues, so their slices skip nothing, and are
	// just long enough for each client to start two operations.
	maxSparseClients     = 4
	minSparseLatency     = 10 * time.Millisecond
	sparseSliceLatencies = 1.5

	// minShortRounds is the number of rounds that every trial takes part in, however slow it is.
	minShortRounds = 4
	// largeEffectShare is the fraction of the later rounds that a variant with a large effect gets.
	largeEffectShare = 1.0 / 3
)

// usesShortSlices reports whether a set of interleaved variants is measured in short slices. These
// are known to give the same ratios as long slices only for the throughput of raftkv with its log in
// memory and without simulated links, and only if all variants have the same load and build.
func usesShortSlices(e *experiment.Experiment, variants []*experiment.Variant) bool {
	byThroughput := slices.Contains(
		[]string{"", results.MetricAuto, results.MetricThroughput, results.MetricBytesPerSecond}, e.Metric)
	allowed := e.Measure.Slices != experiment.LongSlices && e.Measure.Duration >= minShortSlicesDuration
	if !allowed || !byThroughput || len(variants) < 2 {
		return false
	}
	first := &variants[0].Settings
	return !slices.ContainsFunc(variants, func(v *experiment.Variant) bool {
		s := &v.Settings
		return !supportsShortSlices(s) || !haveSameLoad(s, first) || s.Cluster.ServerBin != first.Cluster.ServerBin
	})
}

func supportsShortSlices(s *experiment.Settings) bool {
	hasLinks := s.Node.LinkDelay > 0 || s.Node.LinkBandwidth > 0 || s.Node.LinkDrop > 0
	isLocal := s.Cluster.Topology == cluster.Processes && s.Node.Storage != node.StorageWAL && !hasLinks
	// A mixed load is also compared by the latency of each kind of operation.
	isMixed := s.Op == "mixed" || s.LargeValueSize > 0
	// With inserts, a faster variant would soon have more keys than the others.
	return s.Driver().RunsNodes && isLocal && !isMixed && !s.HasInserts()
}

func haveSameLoad(a, b *experiment.Settings) bool {
	sameOperations := a.Op == b.Op && slices.Equal(a.ValueSize, b.ValueSize) && a.Client.Read == b.Client.Read
	sameOperations = sameOperations && a.Load.ScanLength == b.Load.ScanLength
	return sameOperations && a.Load.Clients == b.Load.Clients && a.Client.Calls == b.Client.Calls
}

// shortSliceVariants reports for each variant of the matrix whether it is measured in short slices.
// A plain-TCP reference has no say in that, and gets the value of its set; see splitByShortSlices.
func (o *Options) shortSliceVariants() []bool {
	short := make([]bool, len(o.Matrix.Variants))
	// A regression gate has statistics of its own.
	if o.needsSequentialTrials() || o.MaxRegression > 0 {
		return short
	}
	setOf := comparisonSets(o.Matrix, true)
	for i := range short {
		var set []*experiment.Variant
		for j := range setOf {
			if setOf[j] == setOf[i] && o.Matrix.Variants[j].Role != results.RoleTCP {
				set = append(set, &o.Matrix.Variants[j])
			}
		}
		short[i] = usesShortSlices(o.Experiment, set)
	}
	return short
}

// isShortSliceJob reports whether a job's variant is measured in short slices. It is false for a
// combination that was added during the run, whose group follows its baseline.
func (r *runner) isShortSliceJob(j job) bool {
	return j.variant < len(r.usesShortSlices) && r.usesShortSlices[j.variant]
}

// minRepetitions returns the number of repetitions from which all comparisons of the run have a
// confidence interval.
func (o *Options) minRepetitions() int {
	if slices.Contains(o.shortSliceVariants(), false) {
		return stats.MinRepetitions
	}
	return stats.MinPooledRepetitions
}

// AdaptRepetitions divides the time of an experiment into the number of repetitions that
// suits its slices, which depend on the settings. Short slices are most precise with few, long-lived
// clusters. Long slices need at least stats.MinRepetitions. It never changes a value that the user
// chose. Call it before [Estimate] and [Execute].
func (o *Options) AdaptRepetitions() {
	measure := &o.Experiment.Measure
	if o.SLO != nil || o.MaxRegression > 0 || measure.Repetitions < stats.MinPooledRepetitions {
		return
	}
	if o.isStoreRanking() {
		o.adaptStoreRanking()
		return
	}
	if measure.FixedRepetitions {
		o.makeRoomForShortSlices()
		return
	}

	planned := *measure
	if !measure.FixedDuration {
		// Every repetition that is saved also saves starting and warming up its clusters.
		overhead := measure.Warmup + processOverhead
		total := time.Duration(measure.Repetitions) * (measure.Duration + overhead)
		measure.Duration = max(total/stats.MinRepetitions-overhead, measure.Duration/2).Round(10 * time.Millisecond)
	}
	measure.Repetitions = stats.MinRepetitions
	adapted := *measure
	adaptedIsShort := o.minRepetitions() == stats.MinPooledRepetitions

	*measure = planned
	tooFew := planned.Repetitions < o.minRepetitions()
	tooMany := planned.Repetitions > stats.MinRepetitions && adaptedIsShort && !measure.FixedDuration
	if tooFew || tooMany {
		*measure = adapted
	}
}

// makeRoomForShortSlices lengthens trials whose duration is all that rules out short slices.
// Otherwise, asking for more repetitions would switch to long slices and widen the intervals.
func (o *Options) makeRoomForShortSlices() {
	measure := &o.Experiment.Measure
	planned := measure.Duration
	if measure.FixedDuration || planned >= minShortSlicesDuration {
		return
	}
	measure.Duration = minShortSlicesDuration
	if slices.Contains(o.shortSliceVariants(), false) {
		measure.Duration = planned
	}
}

// runShortSlices interleaves trials in short slices, and a few long ones, until the group has used
// the experiment's duration for each trial.
func (r *runner) runShortSlices(ctx context.Context, group []*interleavedTrial) error {
	trials, longRound := splitByShortSlices(group)
	duration := r.Experiment.Measure.Duration
	longLength, longSlices := planLongSlices(duration, medianLatency(trials))
	budget := time.Duration((1 - longSlicesFraction) * float64(duration) * float64(len(trials)))
	isSparse := len(trials) > 0 && trials[0].variant.Settings.Load.Clients <= maxSparseClients &&
		medianLatency(trials) >= minSparseLatency

	random := r.newSliceOrder()
	var spent time.Duration
	longRounds := 0
	minRounds := minShortRounds
	scheduleRound := scheduleShortRound
	if r.stage != nil {
		minRounds = minTuningRounds
		scheduleRound = scheduleTuningRound
	}
	for round := 0; round < minRounds || spent < budget; round++ {
		// The long rounds are spread evenly over the group's time.
		if longRounds < longSlices && spent*time.Duration(2*longSlices) >= budget*time.Duration(2*longRounds+1) {
			longRounds++
			if err := r.runLongRound(ctx, longRound, random, longLength); err != nil {
				return err
			}
		}

		schedule := scheduleRound(trials, round, random)
		if len(schedule) == 0 && !slices.ContainsFunc(trials, (*interleavedTrial).canRunSlice) {
			break
		}
		start := time.Now()
		for _, t := range schedule {
			if err := t.runShortSlice(ctx, isSparse); err != nil {
				return err
			}
		}
		spent += time.Since(start)
	}
	for ; longRounds < longSlices; longRounds++ { // a few slow rounds may have used up the budget
		if err := r.runLongRound(ctx, longRound, random, longLength); err != nil {
			return err
		}
	}
	return nil
}

// splitByShortSlices returns the trials of a group that get short slices, and the slices of a long
// round. A plain-TCP reference spends all of its time in long slices, so it has several per round.
// It is thus compared with the absolute level of the others, which comes from the same rounds.
func splitByShortSlices(group []*interleavedTrial) (short, longRound []*interleavedTrial) {
	for _, t := range group {
		if t.variant.Role == results.RoleTCP {
			longRound = append(longRound, slices.Repeat([]*interleavedTrial{t}, 1/longSlicesFraction)...)
			continue
		}
		short = append(short, t)
		longRound = append(longRound, t)
	}
	return short, longRound
}

// planLongSlices returns the length and the number of the long slices of a trial that is otherwise
// measured in short ones. Only slow operations make a slice exceed maxLongSliceLength.
func planLongSlices(duration, latency time.Duration) (length time.Duration, count int) {
	total := time.Duration(longSlicesFraction * float64(duration))
	limit := max(maxLongSliceLength, sliceLatencies*latency)
	count = max(minLongSlices, int(math.Ceil(float64(total)/float64(limit))))
	return total / time.Duration(count), count
}

// runLongRound gives each element of trials one long slice, in random order.
func (r *runner) runLongRound(
	ctx context.Context, trials []*interleavedTrial, random *rand.Rand, length time.Duration,
) error {
	for _, i := range random.Perm(len(trials)) {
		t := trials[i]
		if !t.canRunSlice() {
			continue
		}
		skip := max(minSkip, min(skipLatencies*t.meanLatency, length/4))
		if _, err := t.runSlice(ctx, t.session.RunSlice, skip, length); err != nil {
			return err
		}
	}
	return nil
}

// scheduleShortRound returns the slices of one round in random order. A trial may get none, one or
// several, so that over many rounds each gets its share.
func scheduleShortRound(trials []*interleavedTrial, round int, random *rand.Rand) []*interleavedTrial {
	active := slices.DeleteFunc(slices.Clone(trials), func(t *interleavedTrial) bool { return !t.canRunSlice() })
	shares := slices.Repeat([]float64{1}, len(active))
	if round >= minShortRounds {
		var rates []float64
		var isReference []bool
		for _, t := range active {
			rates = append(rates, t.shortSliceRate())
			isReference = append(isReference, t.variant.Baseline || t.variant.Role == results.RoleAA)
		}
		shares = sliceShares(rates, isReference)
	}

	var schedule []*interleavedTrial
	for i, t := range active {
		for t.sliceCredit += shares[i]; t.sliceCredit >= 1; t.sliceCredit-- {
			schedule = append(schedule, t)
		}
	}
	random.Shuffle(len(schedule), func(i, j int) { schedule[i], schedule[j] = schedule[j], schedule[i] })
	return schedule
}

// sliceShares returns the mean number of slices per round for each trial, given its throughput so
// far and whether it is the baseline or its A/A control.
//
// Every comparison inherits the noise of the baseline, so for k variants the references together
// get √k slices, which minimizes the variance of the comparisons (Dunnett, 1955). Large effects
// leave most of their time to the small ones, if there are any.
func sliceShares(rates []float64, isReference []bool) []float64 {
	shares := slices.Repeat([]float64{1}, len(rates))
	var references, referenceRate, smallEffects float64
	for i, rate := range rates {
		if isReference[i] {
			references++
			referenceRate += rate
		}
	}
	if references == 0 {
		return shares
	}
	isLarge := func(i int) bool { return stats.IsLargeEffect(rates[i] / (referenceRate / references)) }
	for i := range rates {
		if !isReference[i] && !isLarge(i) {
			smallEffects++
		}
	}

	for i := range shares {
		switch {
		case isReference[i]:
			shares[i] = max(1, math.Sqrt(smallEffects)/references)
		case isLarge(i) && smallEffects > 0:
			shares[i] = largeEffectShare
		}
	}
	return shares
}

// shortSliceTimes returns the unmeasured and the measured time of a short slice.
func shortSliceTimes(meanLatency time.Duration, isSparse bool) (skip, length time.Duration) {
	if isSparse {
		return 0, max(minShortSliceLength, time.Duration(sparseSliceLatencies*float64(meanLatency)))
	}
	return max(minShortSkip, shortSkipLatencies*meanLatency), max(minShortSliceLength, shortSliceLatencies*meanLatency)
}

// runShortSlice runs one short slice, and updates the mean latency that the next one is scaled to.
func (t *interleavedTrial) runShortSlice(ctx context.Context, isSparse bool) error {
	if !t.canRunSlice() {
		return nil
	}
	skip, length := shortSliceTimes(t.meanLatency, isSparse)
	if t.runner.stage != nil && !isSparse && t.meanLatency >= minSlowLatency {
		skip = slowSkipLatencies * t.meanLatency
		length = slowSliceLatencies * t.meanLatency
	}
	iv, err := t.runSlice(ctx, t.session.CountSlice, skip, length)
	if err != nil || iv.Length <= 0 {
		return err
	}
	t.shortSlices = append(t.shortSlices, stats.Slice{Operations: float64(iv.Operations), Seconds: iv.Length.Seconds()})

	// One stall must not make the following slices long, so the first slices don't count on their own.
	if rate := t.shortSliceRate(); rate > 0 && len(t.shortSlices) >= minShortRounds {
		t.meanLatency = time.Duration(float64(t.variant.Settings.Load.Clients) / rate * float64(time.Second))
	}
	return nil
}

// shortSliceRate returns the throughput of the short slices so far, in operations per second.
func (t *interleavedTrial) shortSliceRate() float64 {
	var operations, seconds float64
	for _, s := range t.shortSlices {
		operations += s.Operations
		seconds += s.Seconds
	}
	return operations / max(seconds, math.SmallestNonzeroFloat64)
}

// applyShortSlices replaces the throughput of a group's evaluated trials with that of their short
// slices, multiplied by one factor for the whole group. The factor makes the geometric mean equal
// to that of the long slices, and leaves the ratios between the trials as they are.
func applyShortSlices(group int, trials []results.Trial, slicesByVariant map[string][]stats.Slice) {
	var valid []*results.Trial
	var shortSlices [][]stats.Slice
	for i := range trials {
		t := &trials[i]
		own := slicesByVariant[t.Variant]
		hasOperations := slices.ContainsFunc(own, func(s stats.Slice) bool { return s.Operations > 0 })
		if t.Outcome == results.OutcomeOK && t.OpsPerS > 0 && len(own) >= 2 && hasOperations {
			valid = append(valid, t)
			shortSlices = append(shortSlices, own)
		}
	}

	rates, logVariances := stats.SliceRates(shortSlices)
	logFactor := 0.0
	for i, t := range valid {
		logFactor += math.Log(t.OpsPerS/rates[i]) / float64(len(valid))
	}
	for i, t := range valid {
		throughput := rates[i] * math.Exp(logFactor)
		t.BytesPerS *= throughput / t.OpsPerS
		t.OpsPerS = throughput
		t.ShortSlices = &results.ShortSlices{Group: group, Count: len(shortSlices[i]), LogVariance: logVariances[i]}
	}
}
