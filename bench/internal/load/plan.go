package load

import (
	"cmp"
	"time"
)

// Plan says how [Run] or a [Pool] measures a workload: for how long, what it records, and how it ends.
type Plan struct {
	Config

	// Warmup is how long the load runs before the measurement window.
	Warmup time.Duration
	// ExtraWarmup is for how long the warm-up of Run goes on once it would be over, whatever its
	// length. Measurement.Plan.Warmup includes it.
	ExtraWarmup time.Duration
	// Duration is the length of the measurement window.
	Duration time.Duration
	// WarmupRange and DurationRange let Run adapt Warmup and Duration, which they must include unless they are
	// fixed. The window of an open loop adapts only with Counting.
	WarmupRange, DurationRange LengthRange
	// Counting, if not nil, makes Run choose from these ranges by its counts instead of the latency alone. It
	// requires virtual time.
	Counting *Counting `json:"-"`

	// Interval is the resolution of the time series. The default is one second.
	Interval time.Duration
	// MaxCompletions is the capacity of Measurement.Completions. Each entry takes 16 bytes.
	MaxCompletions int
	// SampledKeys is the maximum number of Measurement.Histories. Each history takes 56 KB.
	SampledKeys int

	// DrainTimeout limits the wait for operations that are in flight when the window ends. Run restarts it
	// with each response. The default is ten seconds.
	DrainTimeout time.Duration
	// BacklogTimeout is for how long after the window an open loop goes on sending the operations that were
	// due in it. The rest are the [Measurement.Backlog]. The default is DrainTimeout.
	BacklogTimeout time.Duration
	// RecoveryTimeout limits the wait for a target that is down when the window ends; 0 disables
	// that wait. One client keeps sending until an operation of each class is acknowledged, and
	// DrainTimeout and BacklogTimeout start then. Only Run uses it.
	RecoveryTimeout time.Duration
}

func (p Plan) withDefaults() Plan {
	p.Interval = cmp.Or(p.Interval, time.Second)
	p.DrainTimeout = cmp.Or(p.DrainTimeout, 10*time.Second)
	p.BacklogTimeout = cmp.Or(p.BacklogTimeout, p.DrainTimeout)
	return p
}

func (p *Plan) hasFixedLengths() bool { return p.WarmupRange.IsFixed() && p.DurationRange.IsFixed() }

// countsWindow reports whether the length of the window is unknown until it ends.
func (p *Plan) countsWindow() bool { return p.Counting != nil && !p.DurationRange.IsFixed() }
