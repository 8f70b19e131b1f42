package runner

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/remote"
	"raftlab/bench/internal/results"
)

// If a store starts slowly, a trial passes its cluster on to the next one when only their loads
// differ. Three rules keep the results apart:
//
//   - A cluster stays within its repetition, so repetitions remain independent samples.
//   - A trial passes on only a cluster that acknowledged all its operations, and only after it has
//     read its keys back and deleted them. The next trial finds no data, no delayed put can reach it,
//     and no old value can hide a write that it loses.
//   - Either all clusters of a group are reused or none, so that no variant is compared with one
//     whose servers are fresher.

// haveSameServers reports whether two variants start identical servers of a store that is not built
// in, and leave them intact.
func haveSameServers(x, y *experiment.Variant) bool {
	a := &x.Settings
	b := &y.Settings
	sameStore := startsStore(x) && startsStore(y) && a.Target == b.Target
	sameCluster := a.Cluster.Nodes == b.Cluster.Nodes && a.Node.Storage == b.Node.Storage
	hasEvents := len(a.Events) > 0 || len(b.Events) > 0
	return sameStore && sameCluster && !hasEvents && reflect.DeepEqual(a.SystemSettings(), b.SystemSettings())
}

// matchServers assigns each of the jobs a different one of the variants, with the same servers. It
// returns the IDs of these variants, or nil if there is no such assignment.
func (o *Options) matchServers(variants []*experiment.Variant, jobs []job) []string {
	variants = slices.Clone(variants)
	var ids []string
	for _, j := range jobs {
		needed := &o.Matrix.Variants[j.variant]
		i := slices.IndexFunc(variants, func(v *experiment.Variant) bool { return haveSameServers(v, needed) })
		if i < 0 {
			return nil
		}
		ids = append(ids, variants[i].ID)
		variants = slices.Delete(variants, i, i+1)
	}
	return ids
}

// reusableVariants returns the IDs of the variants whose clusters a group can pass on to the next
// one, if all goes well.
func (o *Options) reusableVariants(group, next []job) []string {
	stores := o.storeJobs(next)
	// The peak memory of a process includes its earlier trials.
	measuresMemory := o.Experiment.Metric == results.MetricMemoryRatio || o.Experiment.Metric == results.MetricPeakMemory
	sameRepetition := group[0].repetition == next[0].repetition
	if measuresMemory || !sameRepetition || !slices.ContainsFunc(stores, o.startsSlowly) {
		return nil
	}
	var variants []*experiment.Variant
	for _, j := range group {
		// Inserts add any number of keys, and leave the store larger than the next load expects.
		if v := &o.Matrix.Variants[j.variant]; !o.needsFreshClusters[v.Settings.Target] && !v.Settings.HasInserts() {
			variants = append(variants, v)
		}
	}
	return o.matchServers(variants, stores)
}

// hasUsedSparesFor reports whether earlier trials have passed on a cluster for each of the jobs.
func (r *runner) hasUsedSparesFor(jobs []job) bool {
	var variants []*experiment.Variant
	for _, spare := range r.spares {
		if spare.launched.isUsed {
			variants = append(variants, r.variantByID(spare.variant.ID))
		}
	}
	return len(r.matchServers(variants, jobs)) > 0
}

// passOnCluster turns the cluster of a finished trial into a spare, if the next group can reuse it.
func (t *trial) passOnCluster(ctx context.Context) {
	r := t.runner
	isClean := t.Outcome == results.OutcomeOK && t.Errors == 0 && t.Unfinished == 0
	if !isClean || len(r.upcoming) == 0 {
		return
	}
	next := r.upcoming[0]
	// Only a fresh cluster shows how long a warm-up takes.
	if slices.ContainsFunc(next, r.detectsWarmup) || !slices.Contains(r.reusableVariants(r.group, next), t.Variant) {
		return
	}

	name := t.system.Name
	if err := t.emptyStore(ctx, r.startTimes[name]); err != nil {
		if ctx.Err() == nil {
			r.needsFreshClusters[name] = true
			r.reviseEstimate(fmt.Sprintf("clusters of %s are not reused, because deleting the keys failed (%v)", name, err))
		}
		return
	}
	r.warnOnce(fmt.Sprintf("%s starts slowly, so trials that differ only in their load reused a cluster within each "+
		"repetition; its keys were deleted in between, and peak memory is from fresh clusters only", name))
	r.spares = append(r.spares, t.releaseServers())
}

// emptyStore deletes all keys that the trial may have written. It gives up after the timeout.
func (t *trial) emptyStore(ctx context.Context, timeout time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	_, err := t.generator.Run(ctx, t.newBulkTask(remote.Delete, t.loadConfig()))
	return err
}

// omitPeakMemory removes the peak memory of the servers from a trial that has reused them, because
// an earlier trial may have caused it.
func (t *trial) omitPeakMemory() {
	for name := range t.pids {
		if p, ok := t.Processes[name]; ok {
			p.RSSBytes = 0
			t.Processes[name] = p
		}
	}
}
