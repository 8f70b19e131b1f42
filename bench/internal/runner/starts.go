package runner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

// A cluster spends most of its startup waiting, above all for its first election, and some stores
// wait for more than ten seconds. So clusters are started together, ahead of their trials. Until a
// trial claims one, it is a spare.

const (
	// launchInterval is the longest wait between two clusters that are started together. It spreads
	// the CPU time that their processes need to get going.
	launchInterval = 50 * time.Millisecond
	// minSlowStart is the start time from which it is worth giving up some isolation between trials
	// to save starts; see startsAhead and reuse.go.
	minSlowStart = 4 * time.Second
	// maxStartsAhead limits the clusters that are idle while a trial with events is measured.
	maxStartsAhead = 8
)

// startsStore reports whether a variant starts the servers of a store that is not built in.
func startsStore(v *experiment.Variant) bool {
	return !v.Settings.Driver().ReadyOnStart && v.Settings.Cluster.Topology != cluster.External
}

// storeJobs returns the jobs of a group that start a store that is not built in.
func (o *Options) storeJobs(group []job) []job {
	return slices.DeleteFunc(slices.Clone(group), func(j job) bool { return !startsStore(&o.Matrix.Variants[j.variant]) })
}

// startsSlowly reports whether the first start of a job's store has taken at least minSlowStart.
func (o *Options) startsSlowly(j job) bool {
	return o.startTimes[o.Matrix.Variants[j.variant].Settings.Target] >= minSlowStart
}

// startsAhead reports whether a job's cluster may be started together with those of earlier trials,
// although the trials run one at a time. Idle clusters would show in the tail latency of another
// trial, but not in its downtime.
func (o *Options) startsAhead(j job) bool {
	return o.Experiment.Metric == results.MetricDowntime && o.Matrix.HasEvents() && o.startsSlowly(j)
}

// provideClusters prepares spare clusters for a group, as far as that is faster than leaving the
// starts to its trials. It returns an error only if the run must stop.
func (r *runner) provideClusters(ctx context.Context, group []job) error {
	stores := r.storeJobs(group)
	if r.hasUsedSparesFor(stores) {
		return nil
	}
	r.closeSpares(func(spare *testbed) bool { return spare.launched.isUsed })

	switch {
	case r.groupUsesShortSlices:
		r.launchTogether(ctx, group)
	case len(stores) > 1:
		if err := r.runPilots(ctx, stores); err != nil {
			return err
		}
		r.launchTogether(ctx, slices.DeleteFunc(stores, r.detectsWarmup))
	case len(stores) == 1 && len(r.spares) == 0 && r.startsAhead(stores[0]) && !r.detectsWarmup(stores[0]):
		jobs := slices.Concat(stores, slices.Concat(r.upcoming...))
		jobs = slices.DeleteFunc(jobs, func(j job) bool { return !r.startsAhead(j) || r.detectsWarmup(j) })
		r.launchTogether(ctx, jobs[:min(len(jobs), maxStartsAhead)])
	}
	return ctx.Err()
}

// launchTogether starts the clusters of several jobs concurrently, and adds them to the spares. Each
// trial learns the outcome when it is opened.
func (r *runner) launchTogether(ctx context.Context, jobs []job) {
	var trials []*trial
	var launches sync.WaitGroup
	for _, j := range jobs {
		t := r.newTrial(j, 0)
		if _, skip := r.earlierFailure(t); skip || ctx.Err() != nil {
			continue
		}
		trials = append(trials, t)
		done := make(chan struct{})
		launches.Go(func() {
			defer close(done)
			ctx, cancel := context.WithTimeout(ctx, t.startTimeout())
			defer cancel()
			t.launched = t.launch(ctx)
		})
		select {
		case <-done:
		case <-time.After(launchInterval):
		}
	}
	launches.Wait()

	for _, t := range trials {
		t.adoptLaunched()
		r.spares = append(r.spares, &t.testbed)
	}
	// A store whose start is bound by the CPU may time out only because of the others. Its trial then
	// starts it alone.
	r.closeSpares(func(spare *testbed) bool { return len(trials) > 1 && spare.launched.timedOut })
}

// claimSpare gives the trial a spare cluster, if there is one that suits it.
func (t *trial) claimSpare() {
	r := t.runner
	i := slices.IndexFunc(r.spares, func(spare *testbed) bool {
		if spare.launched.isUsed {
			return haveSameServers(r.variantByID(spare.variant.ID), r.variantByID(t.Variant))
		}
		return spare.variant.ID == t.Variant
	})
	if i < 0 {
		return
	}
	spare := r.spares[i]
	r.spares = slices.Delete(r.spares, i, i+1)
	t.takeOver(spare)
	t.Started = spare.launched.began
}

// variantByID returns a variant as it is in the matrix, without the changes of any trial.
func (r *runner) variantByID(id string) *experiment.Variant {
	variants := r.Matrix.Variants
	return &variants[slices.IndexFunc(variants, func(v experiment.Variant) bool { return v.ID == id })]
}

// closeSpares stops the spare clusters for which isObsolete returns true.
func (r *runner) closeSpares(isObsolete func(*testbed) bool) {
	var errs []error
	r.spares = slices.DeleteFunc(r.spares, func(spare *testbed) bool {
		if !isObsolete(spare) {
			return false
		}
		errs = append(errs, spare.close())
		return true
	})
	if err := errors.Join(errs...); err != nil {
		r.warnOnce(fmt.Sprintf("an idle cluster could not be stopped cleanly: %v", err))
	}
}

// anySpare makes closeSpares stop all spare clusters.
func anySpare(*testbed) bool { return true }

// timeStart records how long the trial's store took to start, if it is the first of its kind, and
// corrects the estimated duration of the run.
func (t *trial) timeStart() {
	r := t.runner
	name := t.variant.Settings.Target
	if _, timed := r.startTimes[name]; timed || !startsStore(&t.variant) {
		return
	}
	r.startTimes[name] = time.Since(t.launched.began)
	precision := 100 * time.Millisecond
	if r.startTimes[name] < time.Second {
		precision = time.Millisecond
	}
	r.reviseEstimate(fmt.Sprintf("%s took %v to start", name, r.startTimes[name].Round(precision)))
}
