package lab

import (
	"reflect"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// A cluster spends most of its startup waiting, above all for its first election, and some stores
// wait for more than ten seconds. This file decides how to save that time, in two ways.
//
// The clusters of a batch are started together, and those of upcoming batches may be started ahead.
// Until a trial claims such a cluster, it is a spare.
//
// If a store starts slowly, a trial passes its cluster on to the next one when only their loads
// differ. Three rules keep the results apart:
//
//   - A cluster goes only to Batch.Upcoming. A study that limits those to the same repetition
//     keeps its repetitions independent.
//   - A trial passes on only a cluster that acknowledged all its operations, and only after it has
//     read its keys back and deleted them. The next trial finds no data, no delayed put can reach it,
//     and no old value can hide a write that it loses.
//   - Either all clusters of a batch are reused or none, so that no variant is compared with one
//     whose servers are fresher.

const (
	// minSlowStart is the start time from which it is worth giving up some isolation between trials
	// to save starts.
	minSlowStart = 4 * time.Second
	// maxStartsAhead limits the clusters that are idle while a trial with events is measured.
	maxStartsAhead = 8
)

// startedTogether returns the jobs whose clusters are started before the trials of a batch are opened,
// unless it reuses clusters. A trial that then finds no spare starts its own. hasSpares reports that an
// earlier batch has started some ahead.
func (p *Planner) startedTogether(b *Batch, hasSpares bool) []Job {
	stores := storeJobs(b.Jobs)
	switch {
	case b.usesShortSlices():
		return b.Jobs
	case len(stores) > 1:
		return stores
	case len(stores) == 1 && !hasSpares && p.startsAhead(stores[0]):
		cannotWait := func(j Job) bool { return !p.startsAhead(j) }
		jobs := slices.DeleteFunc(slices.Concat(stores, slices.Concat(b.Upcoming...)), cannotWait)
		return jobs[:min(len(jobs), maxStartsAhead)]
	}
	return nil
}

// StartsStore reports whether a variant starts servers that take an unknown time to get ready, as
// those of other stores do.
func StartsStore(v *experiment.Variant) bool {
	return !v.Settings.Driver().IsRaftkv() && v.Settings.Cluster.Topology != cluster.External
}

// storeJobs returns the jobs for which StartsStore holds.
func storeJobs(jobs []Job) []Job {
	return slices.DeleteFunc(slices.Clone(jobs), func(j Job) bool { return !StartsStore(j.Variant) })
}

// startsSlowly reports whether the pilot of a job's store has taken at least minSlowStart to start.
func (p *Planner) startsSlowly(j Job) bool {
	return p.startTimes[j.Variant.Settings.Target] >= minSlowStart
}

// startsAhead reports whether a job's cluster may be started together with those of earlier trials,
// although the trials run one at a time. Idle clusters would show in the tail latency of another
// trial, but not in its downtime.
func (p *Planner) startsAhead(j Job) bool { return p.measuresDowntime() && p.startsSlowly(j) }

// reusableVariants returns the IDs of the variants whose clusters a batch passes on to the next one,
// if all goes well.
func (p *Planner) reusableVariants(b *Batch) []string {
	if len(b.Upcoming) == 0 {
		return nil
	}
	next := b.Upcoming[0]
	stores := storeJobs(next)
	// The peak memory of a process includes its earlier trials.
	measuresMemory := p.experiment.Metric == results.MetricPeakMemory
	// The next trial would inherit the work that a store has deferred.
	defersWork := slices.ContainsFunc(b.Jobs, func(j Job) bool {
		return p.calibrationOf(j.Variant, b.Policy).slowdown() != nil
	})
	if measuresMemory || defersWork || !slices.ContainsFunc(stores, p.startsSlowly) {
		return nil
	}
	var variants []*experiment.Variant
	for _, j := range b.Jobs {
		// Inserts add any number of keys, and leave the store larger than the next load expects.
		if s := &j.Variant.Settings; !p.needsFreshClusters[s.Target] && !s.HasInserts() {
			variants = append(variants, j.Variant)
		}
	}
	return matchServers(variants, stores)
}

// matchServers assigns each of the jobs a different one of the variants, with the same servers. It
// returns the IDs of these variants, or nil if there is no such assignment.
func matchServers(variants []*experiment.Variant, jobs []Job) []string {
	variants = slices.Clone(variants)
	var ids []string
	for _, j := range jobs {
		i := slices.IndexFunc(variants, func(v *experiment.Variant) bool { return haveSameServers(v, j.Variant) })
		if i < 0 {
			return nil
		}
		ids = append(ids, variants[i].ID)
		variants = slices.Delete(variants, i, i+1)
	}
	return ids
}

// haveSameServers reports whether two variants start identical servers of another store, and
// leave them intact.
func haveSameServers(x, y *experiment.Variant) bool {
	a := &x.Settings
	b := &y.Settings
	sameStore := StartsStore(x) && StartsStore(y) && a.Target == b.Target
	sameCluster := a.Cluster.Nodes == b.Cluster.Nodes && a.Node.Storage == b.Node.Storage &&
		a.Node.Faults() == b.Node.Faults()
	hasEvents := len(a.Events) > 0 || len(b.Events) > 0
	return sameStore && sameCluster && !hasEvents && reflect.DeepEqual(a.SystemSettings(), b.SystemSettings())
}
