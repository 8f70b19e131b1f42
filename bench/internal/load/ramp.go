package load

import (
	"context"
	"sync"
	"time"
)

// ramp keeps WriteKeys from flooding a target whose bandwidth is unknown, much as TCP's slow start
// does. It admits the keys in rounds, beginning with a single key. Each round has as many bytes as
// the target carries within roundTime, judging by the previous one. Once the target carries a value
// of every client in that time, the ramp admits all keys. It is safe for concurrent use, and a nil
// ramp limits nothing.
type ramp struct {
	cfg       *Config
	sizes     sizeLayout
	keySize   int
	roundTime time.Duration

	mu       sync.Mutex
	end      int           // the first key that is not admitted yet
	pending  int           // the keys of this round that have not been written
	bytes    int           // the size of this round
	began    time.Time     // when this round began
	advanced chan struct{} // closed when the next round begins
}

// newRamp returns a ramp for bulk.QueueDelay, or nil if that is 0. It writes an empty value to
// the first key, to tell the latency of a put from the time that its bytes take.
func newRamp(ctx context.Context, cfg *Config, bulk Bulk, target Target) (*ramp, error) {
	if bulk.QueueDelay == 0 {
		return nil, nil //nolint:nilnil // a nil ramp is valid
	}
	bulk.Completed = nil // the key is written again
	var latency time.Duration
	err := forEachKey(ctx, 1, bulk, target, 1, 1, 0, func(ctx context.Context, _, key int, send Sender) error {
		start := time.Now()
		err := send(ctx, &Op{Kind: Put, Key: cfg.AppendKey(nil, key)}).Err
		latency = time.Since(start)
		return err
	})
	if err != nil {
		return nil, err
	}
	// Even without a queue, a put may wait for the fsync or the RPC in progress, and then for its own.
	r := &ramp{
		cfg:       cfg,
		sizes:     cfg.sizeLayout(),
		keySize:   len(cfg.AppendKey(nil, 0)),
		roundTime: 2*latency + bulk.QueueDelay,
	}
	r.beginRound(1)
	return r, nil
}

// beginRound admits keys until they have at least budget bytes, or each client has one. The last
// round may reach beyond the last key, and then never ends.
func (r *ramp) beginRound(budget float64) {
	r.bytes = 0
	r.began = time.Now()
	r.advanced = make(chan struct{})
	largest := max(r.cfg.Large.Size, int(r.cfg.SmallSizes().Max()))
	if budget >= float64(r.cfg.Clients*(r.keySize+largest)) {
		r.end = r.cfg.Keys // pending turns negative, so there is no further round
		return
	}
	for float64(r.bytes) < budget && r.pending < r.cfg.Clients {
		r.bytes += r.keySize + r.sizes.sizeOf(r.end)
		r.pending++
		r.end++
	}
}

// admit blocks until a key may be written, or until ctx is done. Keys must be claimed in ascending
// order.
func (r *ramp) admit(ctx context.Context, key int) error {
	for r != nil {
		r.mu.Lock()
		isAdmitted := key < r.end
		advanced := r.advanced
		r.mu.Unlock()
		if isAdmitted {
			break
		}
		select {
		case <-advanced:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// acknowledge notes that an admitted key has been written.
func (r *ramp) acknowledge() {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending--; r.pending == 0 {
		close(r.advanced)
		r.beginRound(float64(r.bytes) * float64(r.roundTime) / float64(max(1, time.Since(r.began))))
	}
}
