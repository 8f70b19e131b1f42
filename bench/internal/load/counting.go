package load

import (
	"cmp"
	"math"
	"time"
)

// What a window has to count; see "Counted lengths" in the package comment. A warm-up needs warmupShare of
// each amount, and gets that share of the budget.
const (
	warmupShare = 0.25

	// A window may end early once it has enoughOperations, which puts 20 of them above the 99.9th
	// percentile, or has moved enoughBytes. It also needs enoughRare operations of the rarest kind, and must
	// last enoughLatencies. With Counting.EndsAtP99, it may instead have enoughForP99 operations of each class,
	// which puts 40 of them above the 99th percentile.
	enoughOperations = 20_000
	enoughForP99     = 4_000
	enoughBytes      = 1 << 30
	enoughRare       = 200
	enoughLatencies  = 40

	// It continues beyond its planned length until it has minRare operations of the rarest kind.
	minRare = 12
	// The throughput of a closed loop depends on how many rare operations it draws. rareError limits the
	// relative standard error of that number.
	rareError = 0.1
	// negligibleShare is the RareEvent.Share up to which a rare event is ignored. It is half of the margin within
	// which two variants are equivalent.
	negligibleShare = 0.05

	// The budget of work is spent after budgetOperations or budgetBytes. Either takes a minute or two to
	// simulate.
	budgetOperations = 1_000_000
	budgetBytes      = 8 << 30
	// cheapShare is the part of that budget which a window may spend for the sake of a percentile.
	cheapShare = 0.1

	// checksPerWindow is how often a window of the expected length checks its counts.
	checksPerWindow = 10
)

// The widest ranges that suit a counted load. Their maximums suffice for the slowest operations that a
// histogram can hold, and their minimum is far above the time that it takes to sample the servers.
const (
	MinCountedLength = 50 * time.Millisecond
	MaxCountedWarmup = (warmupLatencies + staggerLatencies) * MaxLatency
	MaxCountedWindow = WindowLatencies * MaxLatency
)

// Counting makes the warm-up and the window of [Run] end on what they have counted. That suits virtual time,
// in which operations cost real time and seconds do not. Each function may be nil, and must not block.
type Counting struct {
	// SetsInterval replaces Plan.Interval by a tenth of the expected window.
	SetsInterval bool
	// EndsAtP99 lets the window end once it has enough operations for the p99 of each [Class], which can be
	// too few for the p99.9.
	EndsAtP99 bool
	// HasChosenWindow reports that the user chose the maximum of Plan.DurationRange. Like a fixed window, one of
	// that length has no [Shortfall].
	HasChosenWindow bool
	// RareEvents returns the target's rare events so far, in a new slice that always has the same order.
	RareEvents func() []RareEvent
	// IsUnsettled keeps the window from ending before its planned length, for as long as it returns true.
	IsUnsettled func() bool
	// OnWindowEnd is called when a window without a fixed length ends, before the drain.
	OnWindowEnd func()
}

// A RareEvent is something that slows a target down from time to time, such as a packet loss or a
// snapshot. A window that has too few of them misjudges the throughput, however steady that looks.
type RareEvent struct {
	// Name is a plural noun, such as "snapshots".
	Name string
	// Count is how many there have been since the load began.
	Count uint64
	// Share is the fraction of that time in which the speed of the target depended on them.
	Share float64
	// InWarmup and InWindow are how many these phases need, which is at least one.
	InWarmup, InWindow uint64
	// Period may be nil. It returns the expected time between two of them at a throughput, or 0 if they would not
	// decide a percentile. Whatever their Share, a window then lasts that long and includes one, if that is cheap.
	Period func(opsPerS float64) time.Duration
}

// PeriodsWithRareEvent is the number of times RareEvent.Period within which such an event is certain to occur.
const PeriodsWithRareEvent = 2

// A Shortfall is what a warm-up or a window still lacked when it reached its budget or its maximum length.
type Shortfall struct {
	// InWarmup is false for the window.
	InWarmup bool
	// Name is a plural noun for what was counted.
	Name string
	// Count is less than Needed.
	Count, Needed uint64
}

// tally is what a load has counted in some time.
type tally struct {
	elapsed time.Duration
	// operations includes those that failed. In an open loop, it is those that the rate has offered.
	operations float64
	bytes      float64
	// latency is the mean latency of the slowest class since the load began, including the think time. It is 0
	// in an open loop, where overload makes it grow with the window.
	latency    time.Duration
	rareEvents []RareEvent
	// isUnsettled is the result of Counting.IsUnsettled. It is false except in the checks of a window.
	isUnsettled bool
	// settling is settled except in the checks of a warm-up.
	settling settling
}

// tally returns what the execution has counted since it began.
func (e *execution) tally() tally {
	t := tally{elapsed: e.now()}
	responses, bytes := e.classTimes.totals()
	t.operations = float64(responses)
	t.bytes = bytes
	if e.plan.isOpenLoop() {
		t.operations = e.plan.Rate * t.elapsed.Seconds()
	} else {
		t.latency = e.slowestLatency(responses)
	}
	if c := e.plan.Counting; c != nil && c.RareEvents != nil {
		t.rareEvents = c.RareEvents()
	}
	return t
}

// subtract leaves what has been counted since an earlier tally.
func (t *tally) subtract(earlier *tally) {
	t.elapsed -= earlier.elapsed
	t.operations -= earlier.operations
	t.bytes -= earlier.bytes
	for i, s := range earlier.rareEvents {
		t.rareEvents[i].Count -= s.Count
	}
}

// timeFor extrapolates when a count reaches a goal of at least 1. That is later than t.elapsed exactly if it
// has not done so yet.
func (t *tally) timeFor(count, goal float64) time.Duration {
	const farOff = float64(24 * time.Hour) // it must not overflow
	if count == 0 {
		count = 0.5 // the first one may be imminent
	}
	return time.Duration(min(float64(t.elapsed)*(goal/count), farOff))
}

// timeForWork is timeFor a number of operations or of bytes, whichever comes first.
func (t *tally) timeForWork(operations, bytes float64) time.Duration {
	return min(t.timeFor(t.operations, operations), t.timeFor(t.bytes, bytes))
}

// timeToSettle returns 0 if the target has settled, and otherwise the time of the next check.
func (t *tally) timeToSettle() time.Duration {
	if t.settling == settled {
		return 0
	}
	return t.elapsed + t.elapsed/checksPerWindow
}

// phase is the warm-up or the window of a load.
type phase struct {
	plan      *Plan
	planned   time.Duration
	limits    LengthRange
	latencies time.Duration // that it must last
	share     float64       // of a window's counts and budget
}

func (p *Plan) warmupPhase() phase {
	return phase{plan: p, planned: p.Warmup, limits: p.WarmupRange, latencies: warmupLatencies, share: warmupShare}
}

func (p *Plan) windowPhase() phase {
	return phase{plan: p, planned: p.Duration, limits: p.DurationRange, latencies: WindowLatencies, share: 1}
}

func (p phase) isWarmup() bool { return p.share == warmupShare }

// length returns how long the phase lasts at the pace of a tally. If that is the phase's own tally, the phase
// is over once this no longer exceeds t.elapsed.
func (p phase) length(t *tally) time.Duration {
	switch {
	case p.limits.IsFixed():
		return p.planned
	case p.plan.Counting == nil:
		return p.limits.Clamp(extend(p.planned, max(p.latencies*t.latency, t.timeToSettle())))
	}
	enough := max(
		t.timeForWork(p.share*p.plan.enoughOperations(), p.share*enoughBytes),
		t.timeFor(t.operations*p.plan.rarestShare(), p.share*enoughRare),
		time.Duration(p.share*enoughLatencies)*t.latency,
	)
	length := max(min(p.planned, enough), t.timeToSettle())
	for _, g := range p.goals(t) {
		length = max(length, t.timeFor(g.count, g.needed))
	}
	for _, s := range t.rareEvents {
		length = max(length, p.timeForCycle(t, s))
	}
	length = min(length, t.timeForWork(p.share*budgetOperations, p.share*budgetBytes))
	if t.isUnsettled {
		length = max(length, p.planned)
	}
	return p.limits.Clamp(length)
}

// timeForCycle returns how long a window must last to give a rare event its true weight among the latencies, or 0 if
// that is not needed or not cheap. Ending on the first one would overstate it.
func (p phase) timeForCycle(t *tally, s RareEvent) time.Duration {
	if s.Period == nil || p.isWarmup() || t.elapsed == 0 {
		return 0
	}
	period := s.Period(t.operations / t.elapsed.Seconds())
	switch {
	case period > min(p.limits.Max, t.timeForWork(cheapShare*budgetOperations, cheapShare*budgetBytes)):
		return 0
	case s.Count > 0:
		return period
	}
	return min(max(period, t.elapsed+t.elapsed/checksPerWindow), PeriodsWithRareEvent*period)
}

// goal is a count without which the result of a phase would depend on where it falls.
type goal struct {
	name          string
	count, needed float64
}

// goals returns the goals of the phase, and how far a tally has got with them.
func (p phase) goals(t *tally) []goal {
	var goals []goal
	for _, s := range t.rareEvents {
		needed := s.InWindow
		if p.isWarmup() {
			needed = s.InWarmup
		}
		if s.Share > negligibleShare {
			goals = append(goals, goal{name: s.Name, count: float64(s.Count), needed: float64(needed)})
		}
	}

	// Ending on the rare operations that were drawn would end each window on one, and overstate their share.
	share := p.plan.rarestShare()
	rare := goal{name: "operations", count: share * t.operations, needed: minRare}
	if share < 1 {
		rare.name = "operations of the rarest kind"
	}
	if !p.plan.isOpenLoop() {
		rare.needed = max(minRare, (1-share)/(rareError*rareError)) // their number is binomial
	}
	rare.needed = math.Round(p.share * rare.needed)
	goals = append(goals, rare)

	if t.latency > 0 {
		rounds := float64(t.elapsed) / float64(t.latency)
		goals = append(goals, goal{name: "consecutive operations", count: rounds, needed: float64(p.latencies)})
	}
	return goals
}

// shortfall returns the first goal that the phase has missed with its final tally, or nil.
func (p phase) shortfall(t *tally) *Shortfall {
	switch {
	case p.limits.IsFixed():
		return nil
	case t.settling == speedingUp: // the latest can only be the first of two that agree
		return &Shortfall{InWarmup: true, Name: "intervals in a steady state", Count: 1, Needed: 2}
	case p.plan.Counting == nil, p.plan.Counting.HasChosenWindow && !p.isWarmup():
		return nil
	}
	for _, g := range p.goals(t) {
		if t.timeFor(g.count, g.needed) > t.elapsed {
			return &Shortfall{InWarmup: p.isWarmup(), Name: g.name, Count: uint64(g.count), Needed: uint64(g.needed)}
		}
	}
	return nil
}

// checkInterval returns the time between two checks of a window with the given expected length.
func checkInterval(expected time.Duration) time.Duration {
	return (expected + checksPerWindow - 1) / checksPerWindow
}

// windowCounter ends a window once it has its counts. Its times are those of the execution.
type windowCounter struct {
	e        *execution
	before   tally         // at the start of the window
	step     time.Duration // between two checks
	patience time.Duration // for which the target may not respond at all

	nextCheck   time.Duration // Never if the end of the window is decided
	expectedEnd time.Duration
	responses   uint64        // at the latest check
	respondedAt time.Duration // the first check that saw so many
}

// newWindowCounter returns the counter for a window that begins now.
func (e *execution) newWindowCounter(expected time.Duration) *windowCounter {
	c := &windowCounter{e: e, nextCheck: Never, expectedEnd: e.windowStart() + expected}
	if e.plan.countsWindow() {
		c.before = e.tally()
		c.step = checkInterval(expected)
		c.patience = max(expected, e.plan.Duration)
		c.nextCheck = e.now() + c.step
		c.responses, _ = e.classTimes.totals()
		c.respondedAt = e.now()
	}
	return c
}

// check either ends the window or schedules the next check.
func (c *windowCounter) check() {
	e := c.e
	if responses, _ := e.classTimes.totals(); responses > c.responses {
		c.responses = responses
		c.respondedAt = e.now()
	}
	t := e.tally()
	t.subtract(&c.before)
	t.isUnsettled = e.plan.Counting.IsUnsettled != nil && e.plan.Counting.IsUnsettled()
	p := e.plan.windowPhase()

	switch length := p.length(&t); {
	case e.now()-c.respondedAt >= c.patience: // a longer window would only delay the news of a stall
	case length <= t.elapsed:
		e.measurement.Shortfall = cmp.Or(p.shortfall(&t), e.measurement.Shortfall)
	default:
		c.expectedEnd = e.windowStart() + length
		c.nextCheck += min(c.step, p.limits.Max-t.elapsed)
		return
	}
	c.nextCheck = Never
	e.cutWindow()
	if onEnd := e.plan.Counting.OnWindowEnd; onEnd != nil {
		onEnd()
	}
}

// enoughOperations returns how many operations give a counted window the samples for its percentiles.
func (p *Plan) enoughOperations() float64 {
	if !p.Counting.EndsAtP99 {
		return enoughOperations
	}
	return min(enoughOperations, enoughForP99/p.rarestClassShare())
}

// rarestClassShare returns the fraction of the operations that belong to the rarest [Class].
func (c *Config) rarestClassShare() float64 {
	size := smallestShare(c.Large.ratio(), 1-c.Large.ratio())
	return size * c.rarestTypeShare()
}

// rarestShare returns the fraction of the operations that have the rarest type and the rarest size. Unlike a
// class, that includes the sizes of ValueSizes.
func (c *Config) rarestShare() float64 { return c.sizeLayout()[0].Weight * c.rarestTypeShare() }

func (c *Config) rarestTypeShare() float64 {
	return smallestShare(c.PutRatio(), c.ReadRatio, c.ScanRatio, c.InsertRatio, c.RMWRatio)
}

// smallestShare returns the smallest positive weight as a fraction of their sum, or 1 if there is none.
func smallestShare(weights ...float64) float64 {
	const roundingError = 1e-9 // of a ratio that the others leave
	lowest := math.Inf(1)
	total := 0.0
	for _, weight := range weights {
		if total += weight; weight > roundingError {
			lowest = min(lowest, weight)
		}
	}
	return min(1, lowest/total)
}

// roundUp rounds a length up to two significant digits, and to a multiple of 10 ms.
func roundUp(length time.Duration) time.Duration {
	unit := 10 * time.Millisecond
	for length > 100*unit {
		unit *= 10
	}
	return (length + unit - 1).Truncate(unit)
}
