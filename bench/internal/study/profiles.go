package study

import (
	"cmp"
	"context"
	"math"
	"regexp"
	"strings"
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/cputime"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/lab/profile"
	"raftlab/bench/internal/results"
)

const (
	// samplesPerCPUSecond is the rate of Go's CPU profiler.
	samplesPerCPUSecond = 100
	// sampleMargin allows for the tenth of the CPU time that the profiler misses, and for a leader that
	// is less busy in the profile trial than it was before.
	sampleMargin = 1.35

	// maxProfileNameLength limits the part of a directory's name that describes the variant.
	maxProfileNameLength = 48
)

// profileCount returns the number of profile trials that the run plans.
func (r *Repetitions) profileCount() int {
	measure := r.Options
	if measure.ProfileDuration == 0 {
		return 0
	}
	variants := len(r.Runner.Matrix.InRealTime())
	if measure.ProfileVariants == experiment.ProfileAll {
		return variants
	}
	// These metrics time a single event. It is too short for a profile, and not bound by the CPU.
	timesEvent := r.Runner.Matrix.Design.IsAbout(results.MetricDowntime, results.MetricCatchUp)
	if timesEvent && !r.Runner.Experiment.AsksForProfiles() {
		return 0
	}
	if measure.ProfileVariants == experiment.ProfileBaseline {
		return min(variants, 1)
	}
	return min(variants, 2)
}

// profileWindow returns the whole number of seconds for which to profile a variant whose leader keeps
// the given number of cores busy. cores is 0 if that is unknown.
func (r *Repetitions) profileWindow(v *experiment.Variant, cores float64) time.Duration {
	measure := r.Options
	if r.Runner.Experiment.IsExplicit("profile-duration") {
		return measure.ProfileDuration
	}
	seconds := measure.Duration.Seconds()
	switch {
	case len(v.Spec().Events) > 0: // they are timed for this window, so a longer one would dilute them
	case measure.ProfileKind != results.ProfileCPU:
		// A wait that is rare, but affected the measurements, is likely to recur in as much time.
		seconds = min(seconds*float64(measure.Repetitions), measure.ProfileDuration.Seconds())
	case cores == 0:
		seconds = min(seconds, measure.ProfileDuration.Seconds())
	default:
		// A short run stays short: a pair of profiles takes no longer than all measurements.
		measuring := seconds * float64(measure.Repetitions*len(r.Runner.Matrix.InRealTime()))
		needed := sampleMargin * results.MinProfileSamples / samplesPerCPUSecond / cores
		seconds = min(needed, math.Floor(measuring/2), measure.ProfileDuration.Seconds())
	}
	return time.Duration(max(1, math.Ceil(seconds))) * time.Second
}

// plannedProfiles returns the value for Plan.Profiles. It assumes that each leader keeps one core busy.
func (r *Repetitions) plannedProfiles() []lab.Batch {
	var batches []lab.Batch
	for _, v := range r.Runner.Matrix.InRealTime()[:r.profileCount()] {
		job := lab.Job{Variant: v, Kind: results.TrialProfile}
		batches = append(batches, lab.Batch{Jobs: []lab.Job{job}, Window: r.profileWindow(v, 1)})
	}
	return batches
}

// profileJobs returns the profile trials that the results so far call for: the deciding pair, its baseline
// alone, or all variants that work.
func (r *Repetitions) profileJobs() []lab.Job {
	if r.profileCount() == 0 {
		return nil
	}
	runner := r.Runner
	summary, answer := runner.study.Analyze(runner.Run)
	ids := answer.Subjects(func(id string) bool {
		v := summary.Variant(id)
		return v.Worked() && !v.Variant.IsSimulated()
	})
	ids = ids[:min(len(ids), r.profileCount())]
	if r.Options.ProfileVariants == experiment.ProfileAll {
		ids = nil
		for _, v := range runner.Matrix.InRealTime() {
			if summary.Variant(v.ID).Worked() {
				ids = append(ids, v.ID)
			}
		}
	}

	var jobs []lab.Job
	for _, id := range ids {
		measured := summary.Variant(id)
		v := runner.Matrix.Variant(id)
		options := &profile.Options{
			Dir:    profileDir(measured),
			Kind:   r.Options.ProfileKind,
			Window: r.profileWindow(v, cputime.LeaderCores(runner.Run, id)),
		}
		job := lab.Job{Variant: v, Kind: results.TrialProfile, Profile: options}
		if !runner.Experiment.IsExplicit("profile-duration") { // the end of a catch-up must not cut a given length short
			job.Focus = runner.Matrix.Design.GroupOf(id).Goal.Focus
		}
		jobs = append(jobs, job)
	}
	return jobs
}

// unsafeInPath matches what a shell or a file system might not accept in a name.
var unsafeInPath = regexp.MustCompile(`[^\w=@+.-]+`)

// profileDir returns the directory for a variant's profiles, such as pprof/v02-batching=none.
func profileDir(v *answer.VariantSummary) string {
	var parts []string
	for _, f := range v.Key { // without the units and notes of a flag
		parts = append(parts, strings.TrimPrefix(f.Name+"="+f.Value, "="))
	}
	name := cmp.Or(strings.Join(parts, ","), v.Variant.Name)
	if v.Variant.Baseline && len(v.Key) != 1 { // a list of settings would make a long path
		name = "baseline"
	}
	name = unsafeInPath.ReplaceAllString(name, ",")
	return "pprof/" + v.Variant.ID + "-" + name[:min(len(name), maxProfileNameLength)]
}

// Profile measures and records the trials that take profiles. They come after all repetitions, whose
// results select the variants.
func (r *Repetitions) Profile(ctx context.Context) error {
	runner := r.Runner
	jobs := r.profileJobs()
	runner.expect([]lab.Batch{{Jobs: jobs}}) // the repetitions may have ended early

	for _, j := range jobs {
		// A profile should show as much garbage collection as the measured trials had.
		policy := r.Policy
		if r.slicing(runner.Matrix.Design.GroupOf(j.Variant.ID)) == lab.Short {
			policy.Memory = lab.StableMemory
		}
		b := lab.Batch{Jobs: []lab.Job{j}, Window: r.Options.Duration, Policy: policy}
		if err := runner.Measure(ctx, b, nil); err != nil {
			return err
		}
	}
	return nil
}
