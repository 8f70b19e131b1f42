package driver

import (
	"context"
	"errors"
	"fmt"
	"hash/maphash"
	"sync"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// connectTimeout limits System.Connect.
const connectTimeout = 30 * time.Second

// systemClient adapts the target.Client of an added system to the load generator. All load clients
// share one target.Client, which the first call to Open connects.
type systemClient struct {
	system     *target.System
	connection target.Connection
	staleReads bool // whether the load calls GetStale instead of Get
	seed       maphash.Seed
	trackers   trackerTable

	connectOnce sync.Once
	client      target.Client
	connectErr  error
	needsText   bool // see target.TextClient
}

func newSystemClient(system *target.System, connection target.Connection, staleReads bool) *systemClient {
	return &systemClient{system: system, connection: connection, staleReads: staleReads, seed: maphash.MakeSeed()}
}

func (c *systemClient) Open(ctx context.Context, _ int) (load.Sender, error) {
	c.connectOnce.Do(func() {
		if err := c.connect(ctx); err != nil {
			c.connectErr = fmt.Errorf("target %s: %w", c.system.Name, err)
		}
	})
	return c.send, c.connectErr
}

func (c *systemClient) connect(ctx context.Context) (err error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if c.client, err = c.system.Connect(ctx, c.connection); err != nil {
		return err
	}
	if c.client == nil {
		return errors.New("System.Connect returned neither a client nor an error")
	}
	if _, ok := c.client.(target.StaleGetter); c.staleReads && !ok {
		return target.Permanent(errors.New("System.Consistency is stale, but the client has no method GetStale"))
	}
	if client, ok := c.client.(target.TextClient); ok {
		c.needsText = client.NeedsText()
	}
	if _, ok := c.client.(target.Scanner); c.system.SupportsScans && !ok {
		return target.Permanent(errors.New("System.SupportsScans is set, but the client has no method Scan"))
	}
	return nil
}

func (c *systemClient) Close() error {
	if c.client == nil {
		return nil
	}
	return c.client.Close()
}

func (c *systemClient) send(ctx context.Context, op *load.Op) load.Result {
	if op.Kind == load.Delete {
		return load.Result{Err: c.delete(ctx, op.Key)}
	}
	if op.Kind == load.Scan {
		return c.scan(ctx, op)
	}

	tracker := c.tracker(op.Key)
	if op.Kind == load.Get {
		value, found, err := c.get(ctx, op)
		if err != nil || !found {
			return load.Result{Err: err}
		}
		return load.Result{Found: true, Value: value, ModRevision: tracker.revision(maphash.Bytes(c.seed, value))}
	}

	start := tracker.begin()
	if err := c.put(ctx, op); err != nil {
		tracker.fail(maphash.Bytes(c.seed, op.Value))
		return load.Result{Err: err}
	}
	return load.Result{ModRevision: tracker.acknowledge(start, maphash.Bytes(c.seed, op.Value))}
}

// put sends a put. For a client that needs text, it first converts the value in place, so that the
// read-back and the history see the value that the store received.
func (c *systemClient) put(ctx context.Context, op *load.Op) error {
	if c.needsText {
		const alphabet = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_"
		for i, b := range op.Value {
			op.Value[i] = alphabet[int(b)%len(alphabet)]
		}
	}
	return c.client.Put(ctx, op.Key, op.Value)
}

func (c *systemClient) get(ctx context.Context, op *load.Op) (value []byte, found bool, err error) {
	if c.staleReads && !op.ReadBack {
		return c.client.(target.StaleGetter).GetStale(ctx, op.Key)
	}
	return c.client.Get(ctx, op.Key)
}

func (c *systemClient) scan(ctx context.Context, op *load.Op) load.Result {
	scanner, ok := c.client.(target.Scanner)
	if !ok {
		return load.Result{Err: target.Permanent(fmt.Errorf("the client of target %s has no method Scan", c.system.Name))}
	}
	count, err := scanner.Scan(ctx, op.Key, op.Range.End, op.Range.Limit)
	if err == nil && count > op.Range.Limit {
		err = target.Permanent(fmt.Errorf("a scan of target %s returned %d keys, although its limit was %d",
			c.system.Name, count, op.Range.Limit))
	}
	return load.Result{Scanned: count, Err: err}
}

func (c *systemClient) delete(ctx context.Context, key []byte) error {
	deleter, ok := c.client.(target.Deleter)
	if !ok {
		return target.Permanent(fmt.Errorf("the client of target %s has no method Delete", c.system.Name))
	}
	return deleter.Delete(ctx, key)
}

// tracker returns the putTracker of a key, creating it if necessary.
func (c *systemClient) tracker(key []byte) *putTracker {
	return c.trackers.of(maphash.Bytes(c.seed, key))
}
