package runner

import (
	"context"
	"math"
	"regexp"
	"slices"
	"time"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
)

const (
	// samplesPerCPUSecond is the rate of Go's CPU profiler.
	samplesPerCPUSecond = 100
	// sampleMargin allows for the tenth of the CPU time that the profiler misses, and for a leader that
	// is less busy in the profile trial than it was before.
	sampleMargin = 1.35

	// The typical number of cores that a leader keeps busy, on a machine with two.
	busyLeaderCores    = 0.7
	waitingLeaderCores = 0.35 // it waits for a simulated link, or for the next request of an open loop

	// maxProfileNameLength limits the part of a directory's name that describes the variant.
	maxProfileNameLength = 48
)

// profileCount returns the number of profile trials that the run plans.
func (o *Options) profileCount() int {
	measure := &o.Experiment.Measure
	if o.NoProfiles || o.SLO != nil || measure.ProfileDuration == 0 {
		return 0
	}
	variants := len(o.measuredVariants())
	if measure.ProfileVariants == experiment.ProfileAll {
		return variants
	}
	// These metrics time a single event. It is too short for a profile, and not bound by the CPU.
	timesEvent := o.Experiment.Metric == results.MetricDowntime || o.Experiment.Metric == results.MetricCatchUp
	if timesEvent && !measure.FixedProfileDuration {
		return 0
	}
	return min(variants, 2)
}

func (o *Options) measuredVariants() []*experiment.Variant {
	var measured []*experiment.Variant
	for i := range o.Matrix.Variants {
		if v := &o.Matrix.Variants[i]; v.Role == results.RoleMeasured {
			measured = append(measured, v)
		}
	}
	return measured
}

// profileWindow returns the whole number of seconds for which to profile a variant whose leader keeps
// the given number of cores busy. cores is 0 if that is unknown.
func (o *Options) profileWindow(v *experiment.Variant, cores float64) time.Duration {
	measure := &o.Experiment.Measure
	if measure.FixedProfileDuration {
		return measure.ProfileDuration.Truncate(time.Second)
	}
	seconds := measure.Duration.Seconds()
	switch {
	case len(v.Settings.Events) > 0: // they are timed for this window, so a longer one would dilute them
	case cores == 0:
		seconds = min(seconds, measure.ProfileDuration.Seconds())
	default:
		// A short run stays short: a pair of profiles takes no longer than all measurements.
		measuring := seconds * float64(measure.Repetitions*len(o.measuredVariants()))
		needed := sampleMargin * results.MinProfileSamples / samplesPerCPUSecond / cores
		seconds = min(needed, math.Floor(measuring/2), measure.ProfileDuration.Seconds())
	}
	return time.Duration(max(1, math.Ceil(seconds))) * time.Second
}

// estimateProfiles returns the expected duration of each profile trial, before it is known which
// variants they are for and how busy their leaders are.
func (o *Options) estimateProfiles() []time.Duration {
	count := o.profileCount()
	if count == 0 {
		return nil
	}
	variants := o.measuredVariants()
	var total time.Duration
	for _, v := range variants {
		s := &v.Settings
		cores := busyLeaderCores
		if s.Node.LinkDelay > 0 || s.Node.LinkBandwidth > 0 || s.Load.Rate > 0 {
			cores = waitingLeaderCores
		}
		total += o.storeStartTime(v) + o.estimateTrial(v, o.profileWindow(v, cores))
	}
	return slices.Repeat([]time.Duration{total / time.Duration(len(variants))}, count)
}

// profileJobs returns the profile trials that the results so far call for.
func (r *runner) profileJobs() []job {
	if r.profileCount() == 0 {
		return nil
	}
	summary := all.Summarize(r.run)
	ids := analysis.MostDifferent(r.run, &summary)
	summaries := summary.Variants
	if r.Experiment.Measure.ProfileVariants == experiment.ProfileAll {
		ids = nil
		for _, v := range summaries {
			if v.Variant.Role == results.RoleMeasured && v.Worked() {
				ids = append(ids, v.Variant.ID)
			}
		}
	}

	var jobs []job
	for _, id := range ids {
		i := slices.IndexFunc(summaries, func(v analysis.VariantSummary) bool { return v.Variant.ID == id })
		v := &r.Matrix.Variants[i]
		plan := &profilePlan{
			dir:    profileDir(&summaries[i]),
			window: r.profileWindow(v, analysis.LeaderCores(r.run, id)),
		}
		// Without this warm-up, the profile of large values would be dominated by page faults.
		opsPerS := summaries[i].Metrics[results.MetricThroughput].Center
		fillTime := float64(heapWarmupOperations(&v.Settings)) / opsPerS
		if measure := &r.Experiment.Measure; !measure.FixedWarmup && fillTime <= maxHeapWarmup.Seconds() {
			plan.heapWarmup = max(0, time.Duration(fillTime*float64(time.Second))-measure.Warmup)
		}
		jobs = append(jobs, job{variant: i, kind: results.TrialProfile, profile: plan})
	}
	return jobs
}

// profilePlan holds the parameters of a profile trial.
type profilePlan struct {
	dir        string        // relative to the run directory
	window     time.Duration // a whole number of seconds
	heapWarmup time.Duration // extends the warm-up until the heaps have reached their full size
}

// unsafeInPath matches what a shell or a file system might not accept in a name.
var unsafeInPath = regexp.MustCompile(`[^\w=.-]+`)

// profileDir returns the directory for a variant's profiles, such as pprof/v02-batching=none.
func profileDir(v *analysis.VariantSummary) string {
	name := v.Name
	switch {
	case name != "":
	case v.Variant.Baseline:
		name = "baseline"
	default:
		name = v.Variant.Name
	}
	name = unsafeInPath.ReplaceAllString(name, ",")
	return "pprof/" + v.Variant.ID + "-" + name[:min(len(name), maxProfileNameLength)]
}

// runProfiles runs the profile trials. They come after all repetitions, whose results select the
// variants.
func (r *runner) runProfiles(ctx context.Context) error {
	jobs := r.profileJobs()
	r.pendingProfiles = nil
	for _, j := range jobs {
		window := j.profile.heapWarmup + j.profile.window
		v := &r.Matrix.Variants[j.variant]
		r.pendingProfiles = append(r.pendingProfiles, r.storeStartTime(v)+r.estimateTrial(v, window))
	}
	r.run.TrialsPlanned = len(r.run.Trials) + len(jobs)
	for _, j := range jobs {
		if err := r.measure(ctx, []job{j}); err != nil {
			return err
		}
		r.pendingProfiles = r.pendingProfiles[1:]
	}
	return nil
}
