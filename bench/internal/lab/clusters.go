package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/kube"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// This file carries out the decisions of starts.go.

const (
	// defaultStartTimeout is how long a trial's cluster may take to become ready.
	defaultStartTimeout = 30 * time.Second
	// launchInterval is the longest wait between two clusters that are started together. It spreads
	// the CPU time that their processes need to get going.
	launchInterval = 50 * time.Millisecond
)

const startTimeoutAdvice = "if it needs more time to start, raise start.timeout in its file, or System.StartTimeout"

// startTimeout returns how long the servers may take to start, and how long the preload may stall.
func startTimeout(s *experiment.Settings) time.Duration {
	timeout := defaultStartTimeout
	if s.Cluster.Topology == cluster.Kubernetes {
		timeout = kube.StartTimeout
	}
	return cmp.Or(s.Driver().StartTimeout, timeout)
}

// launch is the outcome of starting a variant's servers. It belongs either to a trial or to the
// lab's spares.
type launch struct {
	variant *experiment.Variant
	bed     *testbed.Testbed // nil if the start failed
	err     error

	began    time.Time
	timedOut bool // the start failed after its context was done
	isUsed   bool // an earlier trial has run on the servers
}

// explain returns the error of the start with its advice, or nil. ctx is the one that limits the start.
func (c *launch) explain(ctx context.Context) error {
	if c.err == nil {
		return nil
	}
	err := c.err
	d := c.variant.Settings.Driver()
	if ctx.Err() != nil && !d.IsRaftkv() && !load.IsPermanent(err) {
		err = fmt.Errorf("%w; %s", err, startTimeoutAdvice)
	}
	return fmt.Errorf("target %s: %w", d.Name, err)
}

func (c *launch) close() error {
	if c.bed == nil {
		return nil
	}
	return c.bed.Close()
}

// startCluster starts the servers of a job. It changes nothing in the lab, so calls may overlap.
func (l *Lab) startCluster(ctx context.Context, b *Batch, j Job) *launch {
	c := &launch{variant: j.Variant, began: time.Now()}
	c.bed, c.err = testbed.Start(ctx, &l.config.Site, testbed.Spec{
		Settings:    &j.Variant.Settings,
		Explicit:    explicitSettings(l.planner.experiment, j.Variant),
		MemoryLimit: l.planner.nodeMemory(b, &j.Variant.Settings),
	})
	c.timedOut = c.err != nil && ctx.Err() != nil
	return c
}

// explicitSettings returns the names of the variant's settings that the user or the experiment set.
func explicitSettings(e *experiment.Experiment, v *experiment.Variant) []string {
	var names []string
	for name := range v.Config {
		_, varied := v.Params[name]
		fixed := slices.ContainsFunc(e.Fixed, func(f experiment.Field) bool { return f.Key == name })
		if varied || fixed {
			names = append(names, name)
		}
	}
	return names
}

// provideClusters prepares spare clusters for a batch, as far as that is faster than leaving the
// starts to its trials. It returns an error only if the run must stop.
func (l *Lab) provideClusters(ctx context.Context, b *Batch) error {
	var used []*experiment.Variant
	for _, spare := range l.spares {
		if spare.isUsed {
			used = append(used, spare.variant)
		}
	}
	if len(matchServers(used, storeJobs(b.Jobs))) > 0 {
		return nil
	}
	l.closeSpares(func(spare *launch) bool { return spare.isUsed })

	jobs := slices.Clone(l.planner.startedTogether(b, len(l.spares) > 0))
	l.startTogether(ctx, b, slices.DeleteFunc(jobs, func(j Job) bool { return l.failures.known(j) != "" }))
	return ctx.Err()
}

// startTogether starts the clusters of several jobs concurrently, and adds them to the spares. Each
// trial learns the outcome when it is opened.
func (l *Lab) startTogether(ctx context.Context, b *Batch, jobs []Job) {
	launches := make([]*launch, len(jobs))
	var wg sync.WaitGroup
	for i, j := range jobs {
		if ctx.Err() != nil {
			launches = launches[:i:i]
			break
		}
		outcome := &launches[i]
		done := make(chan struct{})
		wg.Go(func() {
			defer close(done)
			ctx, cancel := context.WithTimeout(ctx, startTimeout(&j.Variant.Settings))
			defer cancel()
			*outcome = l.startCluster(ctx, b, j)
		})
		select {
		case <-done:
		case <-time.After(launchInterval):
		}
	}
	wg.Wait()

	// A store whose start is bound by the CPU may time out only because of the others. Its trial then
	// starts it alone.
	if len(launches) > 1 {
		launches = slices.DeleteFunc(launches, func(c *launch) bool { return c.timedOut })
	}
	l.spares = append(l.spares, launches...)
}

// claimSpare removes a spare that suits a job from the spares and returns it, or returns nil.
func (l *Lab) claimSpare(j Job) *launch {
	i := slices.IndexFunc(l.spares, func(spare *launch) bool {
		if spare.isUsed {
			return haveSameServers(spare.variant, j.Variant)
		}
		return spare.variant.ID == j.Variant.ID
	})
	if i < 0 {
		return nil
	}
	spare := l.spares[i]
	l.spares = slices.Delete(l.spares, i, i+1)
	return spare
}

// passOnCluster turns the cluster of a finished trial into a spare, if the next batch can reuse it.
func (l *Lab) passOnCluster(ctx context.Context, t *trial) {
	isClean := t.result.Outcome == results.OutcomeOK && t.result.Failed() == 0
	if !isClean || !slices.Contains(l.planner.reusableVariants(t.batch), t.variant.ID) {
		return
	}

	name := t.variant.Settings.Target
	if err := t.emptyStore(ctx, l.planner.startTimes[name]); err != nil {
		if ctx.Err() == nil {
			l.planner.needsFreshClusters[name] = true
			l.notify(fmt.Sprintf("the run will take longer: clusters of %s cannot be reused, because deleting the keys "+
				"failed (%v)", name, err))
		}
		return
	}
	l.notes.warn(results.WarnClusterReused.New("target", name))
	t.launch.isUsed = true
	l.spares = append(l.spares, t.launch)
	t.launch = nil
}

// closeSpares stops the spare clusters for which isObsolete returns true.
func (l *Lab) closeSpares(isObsolete func(*launch) bool) {
	var errs []error
	l.spares = slices.DeleteFunc(l.spares, func(spare *launch) bool {
		if !isObsolete(spare) {
			return false
		}
		errs = append(errs, spare.close())
		return true
	})
	if err := errors.Join(errs...); err != nil {
		l.notes.warn(results.WarnStopFailed.New("error", err))
	}
}

// anySpare makes closeSpares stop all spare clusters.
func anySpare(*launch) bool { return true }
