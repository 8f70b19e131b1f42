package analysis

import (
	"slices"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/kv/setting"
)

// Two values of a setting measure alike if the load gives the setting nothing to do, and that is no
// reason to recommend either. This file tells such comparisons from the counters of their trials.
// Package experiment rejects the settings whose lack of effect is certain before a run.

// Unexercised describes variants that the load cannot tell apart from another one.
type Unexercised struct {
	// Variants are the IDs of the variants.
	Variants []string `json:"variants"`
	// Setting is the name of the setting in which they differ.
	Setting string `json:"setting"`
	// Lacks is what the load would have to cause.
	Lacks Activity `json:"lacks"`
	// ValueSize is the size in bytes of values that would reach all limits, if the load lacks large
	// appends or large batches.
	ValueSize int64 `json:"value_size,omitempty"`
}

// Activity is something that has to happen in a cluster for a setting to matter.
type Activity string

// The activities that settings depend on.
const (
	Writes         Activity = "writes"
	LargeAppends   Activity = "large-appends" // above a limit on their size
	LargeBatches   Activity = "large-batches" // likewise
	Batches        Activity = "batches"       // of more than one write
	LongBatches    Activity = "long-batches"  // above a limit on the number of their writes
	Reads          Activity = "reads"
	ReadRounds     Activity = "read-rounds"
	SentSnapshots  Activity = "sent-snapshots"
	SavedSnapshots Activity = "saved-snapshots"
	Elections      Activity = "elections"
)

// prerequisites lists the activities that each setting of raftkv needs. Any load exercises the others.
var prerequisites = map[string][]Activity{
	"chunking":                {Writes, LargeAppends},
	"chunk-size":              {Writes, LargeAppends},
	"max-message-size":        {Writes, LargeAppends},
	"append-size":             {Writes, LargeAppends},
	"batching":                {Writes, Batches},
	"packing":                 {Writes, Batches},
	"batch-count":             {Writes, LongBatches},
	"batch-size":              {Writes, LargeBatches},
	"linger":                  {Writes},
	"inflight-messages":       {Writes},
	"codec":                   {Writes},
	"compression":             {Writes},
	"lanes":                   {Writes},
	"storage":                 {Writes},
	"sync":                    {Writes},
	"log-retention":           {Writes},
	"snapshot-threshold-size": {Writes, SavedSnapshots},
	"snapshot-rate":           {SentSnapshots},
	"read":                    {Reads},
	"inflight-read-rounds":    {ReadRounds},
	"election-ticks":          {Elections},
	"failure-detector":        {Elections},
}

// The means above which splitting and batching are more than an exception.
const (
	minChunksPerAppend = 1.1
	minWritesPerBatch  = 1.1
)

// shows reports whether a trial of the variant v had the activity. limit is the size or count that
// the activity has to exceed, if it has one.
func (activity Activity) shows(v *results.Variant, t *results.Trial, limit float64) bool {
	count := func(name string) float64 { return float64(t.Counters[name]) }
	appends := count(results.CounterAppends)
	writesPerBatch := count(results.CounterCommands) / max(1, count(results.CounterProposals))

	switch activity {
	case Writes:
		return writesPerBatch > 0 || appends > 0 || SentSnapshots.shows(v, t, 0)
	case LargeAppends:
		// A strategy may cut the data before it becomes an append, so the batches count too. Snapshots
		// are sent in chunks of the same size.
		isSplit := count(results.CounterAppendChunks) > minChunksPerAppend*appends
		isLarge := appends > 0 && count(results.CounterWireBytes)/appends > limit
		return isSplit || isLarge || LargeBatches.shows(v, t, limit) || SentSnapshots.shows(v, t, 0)
	case LargeBatches:
		writeSize := LoadValue(v.Config["key-size"]) + LoadValue(v.Config["value-size"])
		return max(writesPerBatch*writeSize, float64(largestValue(v))) >= limit
	case Batches:
		return writesPerBatch > minWritesPerBatch
	case LongBatches:
		return writesPerBatch > limit
	case Reads:
		return count(results.CounterReads)+count(results.CounterLeaseReads) > 0
	case ReadRounds:
		return count(results.CounterReads) > 0
	case SentSnapshots:
		return count(results.CounterSnapshotsTaken) > 0
	case SavedSnapshots:
		return count(results.CounterSnapshotsSaved) > 0
	default: // Elections
		return count(results.CounterElections) > 0
	}
}

// largestValue returns the size of the largest values of a variant's load. They may be too rare to
// show in a mean, and still determine the tail latency.
func largestValue(v *results.Variant) setting.Size {
	var sizes load.SizeMix
	if sizes.UnmarshalText([]byte(v.Config["value-size"])) != nil {
		return 0
	}
	if v.Config["large-value-ratio"] == "0" {
		return sizes.Max()
	}
	return max(sizes.Max(), setting.Size(LoadValue(v.Config["large-value-size"])))
}

// mayHave reports whether any trial of a variant had an activity, or lacks the counters to tell.
func (a *Analyzer) mayHave(v *results.Variant, activity Activity, limit float64) bool {
	return slices.ContainsFunc(a.Run.TrialsOf(v.ID, results.TrialMeasured), func(t *results.Trial) bool {
		_, isCounted := t.Counters[results.CounterCommands]
		return !isCounted || activity.shows(v, t, limit)
	})
}

// minOverrulingFactor is the effect that a confidence interval must exceed to overrule the counters. On a
// busy machine, two clusters that do the same work can differ significantly by 10%.
const minOverrulingFactor = 1.25

// unexercised returns what the load lacks for a comparison, or nil if it exercises one of the
// settings that differ. The counters give only means, so a large effect overrules them.
func (a *Analyzer) unexercised(c *Comparison) *Unexercised {
	v := &a.samples[c.Variant].Variant
	baseline := &a.samples[c.Baseline].Variant
	isClear := func(c Comparison) bool {
		return c.Ratio.Significant() && max(c.Ratio.Lo, 1/c.Ratio.Hi) > minOverrulingFactor
	}
	hasEffect := c.Problem != nil || isClear(*c) || slices.ContainsFunc(c.ByOperation, isClear)
	if hasEffect || !v.Target().IsRaftkv() {
		return nil
	}

	var found *Unexercised
	for _, axis := range a.Run.Experiment.Axes {
		if !differIn(axis, v, baseline) {
			continue
		}
		name := setting.NameOf(axis)
		limits := []float64{limitOf(v, axis), limitOf(baseline, axis)}
		i := slices.IndexFunc(prerequisites[name], func(activity Activity) bool {
			return !a.mayHave(v, activity, slices.Min(limits)) && !a.mayHave(baseline, activity, slices.Min(limits))
		})
		if i < 0 {
			return nil
		}
		found = &Unexercised{Variants: []string{v.ID}, Setting: axis, Lacks: prerequisites[name][i]}
		if found.Lacks == LargeAppends || found.Lacks == LargeBatches {
			found.ValueSize = int64(slices.Max(limits))
		}
	}
	return found
}

// limitOf returns the size or count above which an axis matters to a variant, if it has one.
func limitOf(v *results.Variant, axis string) float64 {
	if setting.NameOf(axis) == "chunking" {
		return LoadValue(v.LeaderSetting("chunk-size"))
	}
	return LoadValue(v.Setting(axis))
}

// IfExercised returns a judge for [Analyzer.Results] that gives no advice on settings that the load
// did not exercise. It moves their comparisons to Result.Unexercised, and leaves the rest to judge.
func (a *Analyzer) IfExercised(judge func(*Result)) func(*Result) {
	return func(r *Result) {
		var exercised []Comparison
		for _, c := range r.Comparisons {
			if u := a.unexercised(&c); u != nil {
				r.Unexercised = append(r.Unexercised, *u)
			} else {
				exercised = append(exercised, c)
			}
		}
		r.Comparisons = exercised
		if len(exercised) == 0 {
			r.Kind = NotExercised
			return
		}
		judge(r)
	}
}

// findUnexercised withdraws the plateau of a curve if it includes values that the load cannot tell
// from the highest one. They are the same measurement, so they would always form a plateau.
func (a *Analyzer) findUnexercised(c *Curve, metric string) {
	highest := a.samples[c.Points[len(c.Points)-1].Variant]
	if !highest.Worked() {
		return
	}
	var found *Unexercised
	var ids []string
	for _, comparison := range a.Compare(metric, highest, c.variantIDs()...) {
		if u := a.unexercised(&comparison); u != nil {
			found = u
			ids = append(ids, comparison.Variant)
		}
	}
	if found == nil {
		return
	}
	ids = append(ids, highest.Variant.ID)
	isOnPlateau := func(id string) bool { return slices.Contains(c.Plateau.Values, c.Point(id).Value) }
	if c.Plateau != nil && !slices.ContainsFunc(ids, isOnPlateau) {
		return
	}
	found.Variants = ids
	c.Unexercised = found
	c.Plateau = nil
	c.Slopes = slices.DeleteFunc(c.Slopes, func(s Slope) bool { return slices.Contains(ids, s.Comparison.Variant) })
}
