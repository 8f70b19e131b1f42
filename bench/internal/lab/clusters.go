package lab

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/kube"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
	"raftlab/bench/internal/load"
)

// defaultStartTimeout is how long a trial's cluster may take to become ready.
const defaultStartTimeout = 30 * time.Second

const startTimeoutAdvice = "if it needs more time to start, raise start.timeout in its file, or System.StartTimeout"

// startTimeout returns how long the servers may take to start, and how long the preload may stall.
func startTimeout(s *experiment.Settings) time.Duration {
	timeout := defaultStartTimeout
	if s.Cluster.Topology == cluster.Kubernetes {
		timeout = kube.StartTimeout
	}
	return cmp.Or(s.Driver().StartTimeout, timeout)
}

// launch is the outcome of starting a variant's servers.
type launch struct {
	variant *experiment.Variant
	bed     *testbed.Testbed // nil if the start failed
	err     error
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

// startCluster starts the servers of a job.
func (l *Lab) startCluster(ctx context.Context, b *Batch, j Job) *launch {
	c := &launch{variant: j.Variant}
	c.bed, c.err = testbed.Start(ctx, &l.config.Site, testbed.Spec{
		Settings:    &j.Variant.Settings,
		Explicit:    explicitSettings(l.planner.experiment, j.Variant),
		MemoryLimit: l.planner.nodeMemory(b, &j.Variant.Settings),
	})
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
