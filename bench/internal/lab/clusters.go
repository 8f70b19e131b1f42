package lab

import (
	"context"
	"fmt"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/kube"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab/testbed"
)

// defaultStartTimeout is how long a trial's cluster may take to become ready.
const defaultStartTimeout = 30 * time.Second

// startTimeout returns how long the servers may take to start, and how long the preload may stall.
func startTimeout(s *experiment.Settings) time.Duration {
	if s.Cluster.Topology == cluster.Kubernetes {
		return kube.StartTimeout
	}
	return defaultStartTimeout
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
		MemoryLimit: l.planner.nodeMemory(b, &j.Variant.Settings),
	})
	return c
}
