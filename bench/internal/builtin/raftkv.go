package builtin

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/kv/client"
)

// raftkvTarget is a raftkv cluster that is called over gRPC.
type raftkvTarget struct{}

func (raftkvTarget) System() target.System {
	return target.System{
		Name:            results.TargetRaftkv,
		Usage:           "a raftkv cluster",
		SuspendWhenIdle: true,
		SupportsScans:   true,
		DeleteCommand: "raftkv scan PREFIX --endpoints ENDPOINTS | grep -o '^PREFIX[0-9-]*' | " +
			"xargs -r -P 16 -n 1 raftkv del --endpoints ENDPOINTS",
	}
}

func (raftkvTarget) Capabilities() Capabilities {
	return Capabilities{
		ReadyOnStart:       true,
		ReportsRevisions:   true,
		SelectsConsistency: true,
		SupportsBatching:   true,
		PreventsAmnesia:    true,
	}
}

func (raftkvTarget) Start(ctx context.Context, cfg StartConfig) (*Servers, error) {
	if cfg.Pods != nil {
		cfg.Cluster.Launcher = cfg.Pods
	}
	c, err := cluster.Start(ctx, cfg.Cluster)
	if err != nil {
		return &Servers{}, err
	}
	return Monitor(c), nil
}

func (raftkvTarget) NewClient(cfg ClientConfig) (Client, error) {
	var streamLimit int
	if cfg.EndpointsOnly && cfg.Calls != results.CallsBatched { // an endpoint may be a proxy
		streamLimit = lowestStreamLimit(cfg)
	}
	if streamLimit > 0 && !cfg.ConnsFixed {
		cfg.Conns = max(cfg.Conns, (cfg.Clients+streamLimit-1)/streamLimit)
	}
	c, err := newGoClient(cfg)
	if err != nil {
		return nil, err
	}
	c.streamLimit = streamLimit
	if cfg.Calls == results.CallsUnaryRaw {
		return newRawClient(c), nil
	}
	return c, nil
}

// goClient calls raftkv through its Go client. It implements calls=unary and calls=batched.
type goClient struct {
	kv          *client.Client
	cfg         ClientConfig
	findLeader  sync.Once
	streamLimit int // 0 if unknown
}

func newGoClient(cfg ClientConfig) (*goClient, error) {
	kv, err := client.New(client.Config{
		Endpoints:      cfg.Endpoints,
		EndpointsOnly:  cfg.EndpointsOnly,
		Conns:          cfg.Conns,
		AttemptTimeout: cfg.AttemptTimeout,
		Unary:          cfg.Calls == results.CallsUnary || cfg.Calls == results.CallsUnaryRaw,
		DialOptions:    append(cfg.dialOptions(), cfg.Certificate.DialOption(0)),
	})
	if err != nil {
		return nil, fmt.Errorf("target raftkv: %w", err)
	}
	return &goClient{kv: kv, cfg: cfg}, nil
}

func (c *goClient) Open(ctx context.Context, _ int) (load.Sender, error) {
	// Look up the leader now, because a read-only load has no writes that would lead to it. If the
	// lookup fails, the client learns the leader from later responses.
	c.findLeader.Do(func() { _ = c.kv.Refresh(ctx) })
	return c.send, nil
}

func (c *goClient) send(ctx context.Context, op *load.Op) load.Result {
	if op.Kind == load.Get {
		return getResult(c.kv.Get(ctx, op.Key, c.cfg.Read))
	}
	if op.Kind == load.Scan {
		return c.scan(ctx, op)
	}
	if op.Kind == load.Delete {
		_, err := c.kv.Delete(ctx, op.Key)
		return load.Result{Err: err}
	}
	resp, err := c.kv.Put(ctx, op.Key, op.Value)
	return load.Result{ModRevision: resp.GetModRevision(), Err: markTooLarge(err)}
}

// markTooLarge marks the error as permanent if the request exceeds max-request-size.
func markTooLarge(err error) error {
	if e, ok := errors.AsType[*client.Error](err); ok && e.TooLarge {
		return target.Permanent(err)
	}
	return err
}

// StreamLimit implements target.StreamLimiter.
func (c *goClient) StreamLimit() int { return c.streamLimit }

func (c *goClient) Close() error { return c.kv.Close() }
