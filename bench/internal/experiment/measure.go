package experiment

import (
	"math/rand/v2"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results/param"
	"raftlab/kv/setting"
)

// maxSeriesPoints limits the length of a time series with the default interval, so that memory and
// file size do not grow with the measurement window.
const maxSeriesPoints = 600

// Values of [Measure.Slices].
const (
	AutoSlices = "auto"
	LongSlices = "long"
	NoSlices   = "off"
)

// Values of [Measure.ProfileVariants].
const (
	ProfileBaseline = "baseline"
	ProfilePair     = "pair"
	ProfileAll      = "all"
)

// maxProfileDuration limits the window of a profile trial, unless the user chooses it.
const maxProfileDuration = 20 * time.Second

// Measure says how long and how often each variant is measured.
type Measure struct {
	// Warmup is how long the load runs before each measurement window. Unless WarmupRange is fixed,
	// a trial with large values first warms up the heaps of its nodes.
	Warmup time.Duration `setting:"warmup" max:"1h" usage:"length of the warm-up before each trial; unless it is set explicitly, a closed loop extends it to 3 latencies (up to 10s), any load extends it until its throughput and latency have stopped improving, it is at least 1s in a run with other stores, and a load of large values first warms up the heaps of the nodes; a simulation ends it when it has counted enough operations, snapshots and losses"`
	// Duration is the length of the measurement window.
	Duration time.Duration `setting:"duration" min:"50ms" max:"1h" usage:"length of the measurement window of each trial; unless it is set explicitly, a closed loop extends it to 10 latencies (up to 20s), a trial that is judged by a catch-up ends soon after it, and a simulation ends it when it has counted enough operations, snapshots and losses"`
	// WarmupRange and DurationRange hold the lengths to which a study or the lab may adapt these two. A range is
	// fixed if the user chose the length.
	WarmupRange, DurationRange load.LengthRange
	// Repetitions is the number of times that each variant is measured.
	Repetitions int `setting:"repetitions" min:"1" max:"1000" usage:"number of times to measure each variant; most comparisons need at least 4 for a confidence interval"`
	// Slices is LongSlices to rule short time slices out, or NoSlices to measure the variants one at a
	// time. Otherwise a study uses short slices wherever they are known to give the same ratios.
	Slices string `setting:"slices" values:"auto,long,off" usage:"length of the time slices in which closed loops on raftkv are interleaved, unless a link or a disk is emulated. auto: short slices, which give narrower confidence intervals, for throughput comparisons with storage=memory; long: always long slices; off: each trial runs alone and without pause"`
	// Interval is the resolution of the time series, or 0 for the default; see SeriesInterval.
	Interval time.Duration `setting:"interval" min:"0|10ms" max:"1h" usage:"resolution of the time series (default: a tenth of the measurement window, between 50ms and 1s, or longer if that would give more than 600 points)"`
	// ProfileDuration is the window of the extra trials that capture profiles, in whole seconds. If
	// it is 0, no profiles are captured. Unless the user chose it, it is only the limit of a
	// window that depends on the leader's CPU usage.
	ProfileDuration time.Duration `setting:"profile-duration" min:"0|1s" max:"1h" usage:"length of the trials that capture pprof profiles, in whole seconds; unless it is set explicitly, it is an upper limit and the length of a CPU profile depends on the leader's CPU usage (0: no profiles)"`
	// ProfileVariants is ProfilePair to profile the pair that decides the result,
	// ProfileBaseline for its baseline alone, or ProfileAll.
	ProfileVariants string `setting:"profile-variants" values:"baseline,pair,all" usage:"variants to profile. pair: the two that decide the result; baseline: only the baseline of that pair; all: every variant"`
	// ProfileKind is what the processes record during the window of a trial that takes profiles, such as
	// [results.ProfileCPU].
	ProfileKind string `setting:"profile-kind" values:"cpu,mutex,block,trace" usage:"what the nodes record during the whole window of a trial that takes profiles. cpu: CPU time; mutex: who holds the locks that others wait for; block: where goroutines wait; trace: an execution trace"`
}

// Validate returns a *setting.Error for the first value that a run could not use as it is.
func (m *Measure) Validate() error {
	if err := setting.Validate(m); err != nil {
		return err
	}
	if m.ProfileDuration%time.Second != 0 {
		return setting.Errorf("profile-duration", m.ProfileDuration, "must be a whole number of seconds")
	}
	return nil
}

// AnyLength returns the range of a length that the user has left open.
func AnyLength() load.LengthRange { return load.LengthRange{Max: load.Never} }

// FixWarmup sets a warm-up that the user chose.
func (m *Measure) FixWarmup(d time.Duration) {
	m.Warmup = d
	m.WarmupRange = load.LengthRange{Min: d, Max: d}
}

// FixDuration sets a window that the user chose.
func (m *Measure) FixDuration(d time.Duration) {
	m.Duration = d
	m.DurationRange = load.LengthRange{Min: d, Max: d}
}

// Extend raises the warm-up and the window to at least the given lengths, each unless it is fixed.
func (m *Measure) Extend(warmup, duration time.Duration) {
	if !m.DurationRange.IsFixed() {
		m.Duration = max(m.Duration, duration)
	}
	if !m.WarmupRange.IsFixed() {
		m.Warmup = max(m.Warmup, warmup)
	}
}

// FitWindowToEvents lengthens a window that the user did not choose if an event would not fit into it. The
// planned length then follows the last event, so that the cluster has time to recover.
func (e *Experiment) FitWindowToEvents() {
	var end time.Duration
	fits := true
	for _, values := range e.requestedValues() {
		script := param.Events.Of(values)
		fits = fits && script.ValidateWindow(e.Measure.Duration) == nil
		for _, step := range script {
			end = max(end, step.At+step.Duration)
		}
	}
	longer := e.Measure
	longer.Extend(0, end+e.Measure.Duration)
	if !fits && longer.Validate() == nil {
		e.Measure = longer
	}
}

// SeriesInterval returns the resolution of the time series. The default is a tenth of the window,
// clamped to between 50ms and 1s, or longer if that would give more than maxSeriesPoints points.
func (m Measure) SeriesInterval() time.Duration {
	if m.Interval > 0 {
		return m.Interval
	}
	return max(min(m.Duration/10, time.Second), 50*time.Millisecond, m.Duration/maxSeriesPoints)
}

// ShuffledOrder returns the order in which n variants are measured in a repetition. It is a random
// permutation that depends only on the arguments.
func ShuffledOrder(seed uint64, repetition, n int) []int {
	return rand.New(rand.NewPCG(seed, uint64(repetition))).Perm(n) //nolint:gosec // not security-sensitive
}
