package load

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
)

// counts has the results of a shard, an interval or a whole window.
type counts struct {
	response [numKinds]*Histogram
	// Of open loops; nil otherwise.
	service [numKinds]*Histogram
	lag     *Histogram
	byTag   map[string]*Histogram // all of these, by their tags in an .hlog

	operations       uint64 // acknowledged
	notFound         uint64 // gets among them that found no key
	valueBytes       uint64
	warmupOperations uint64 // operations acknowledged before the window
	errors           [codes.Unauthenticated + 1]uint64
	errorsByKind     [numKinds]uint64 // the same errors, by kind of operation
	warmupErrors     uint64
}

func newCounts(open bool) *counts {
	c := &counts{byTag: map[string]*Histogram{}}
	add := func(tag string) *Histogram {
		c.byTag[tag] = NewHistogram()
		return c.byTag[tag]
	}
	for k := range numKinds {
		c.response[k] = add(k.String())
		if open {
			c.service[k] = add(k.String() + tagService)
		}
	}
	if open {
		c.lag = add(tagLag)
	}
	return c
}

// add adds other's counts; none is lost.
func (c *counts) add(other *counts) {
	for tag, h := range c.byTag {
		h.Add(other.byTag[tag])
	}
	for i := range c.errors {
		c.errors[i] += other.errors[i]
	}
	for k := range numKinds {
		c.errorsByKind[k] += other.errorsByKind[k]
	}
	c.operations += other.operations
	c.notFound += other.notFound
	c.valueBytes += other.valueBytes
	c.warmupOperations += other.warmupOperations
	c.warmupErrors += other.warmupErrors
}

func (c *counts) reset() {
	for _, h := range c.byTag {
		h.reset()
	}
	*c = counts{response: c.response, service: c.service, lag: c.lag, byTag: c.byTag}
}

func (c *counts) totalErrors() uint64 {
	var n uint64
	for _, e := range c.errors {
		n += e
	}
	return n
}

// timing are the times of an operation.
type timing struct {
	response, service, lag time.Duration
	end                    time.Duration // from the window's start
}

// shard records the operations of some of the clients.
type shard struct {
	mu     sync.Mutex
	active *counts
	spare  *counts // empty between two swaps
	// Of the whole window, not swapped, up to its capacity: clients would wait while a slice grows.
	completions []time.Duration
	dropped     bool // completions beyond that
	_           [64]byte
}

type recorder struct {
	shards     []shard
	acked      []atomic.Uint64 // by key index
	firstError atomic.Pointer[string]
	sampler    *sampler
}

func newRecorder(c *Config, shards int) *recorder {
	r := &recorder{
		shards: make([]shard, shards), acked: make([]atomic.Uint64, c.Keys), sampler: newSampler(c.SampledKeys, c.Keys),
	}
	for i := range r.shards {
		s := &r.shards[i]
		s.active, s.spare = newCounts(c.isOpenLoop()), newCounts(c.isOpenLoop())
		s.completions = make([]time.Duration, 0, c.MaxCompletions/shards)
	}
	return r
}

func (r *recorder) shard(client int) *shard { return &r.shards[client%len(r.shards)] }

func (s *shard) record(op *Op, r *Result, t *timing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.active
	if c.lag != nil {
		c.lag.Record(t.lag, 1)
	}
	if r.Err != nil {
		c.errors[min(errorCode(r.Err), codes.Code(len(c.errors)-1))]++
		c.errorsByKind[op.Kind]++
		return
	}
	c.operations++
	c.response[op.Kind].Record(t.response, 1)
	if c.service[op.Kind] != nil {
		c.service[op.Kind].Record(t.service, 1)
	}
	switch {
	case op.Kind == Put:
		c.valueBytes += uint64(len(op.Value))
	case r.Found:
		c.valueBytes += uint64(len(r.Value))
	default:
		c.notFound++
	}
	if len(s.completions) == cap(s.completions) {
		s.dropped = true
		return
	}
	s.completions = append(s.completions, t.end)
}

func (s *shard) recordWarmup(r *Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if r.Err != nil {
		s.active.warmupErrors++
	} else {
		s.active.warmupOperations++
	}
}

// swap moves the counts since the last swap into an empty counts.
// It holds each shard's lock for the exchange of two pointers only. One caller.
func (r *recorder) swap(into *counts) {
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		s.active, s.spare = s.spare, s.active
		s.mu.Unlock()
		into.add(s.spare)
		s.spare.reset()
	}
}

func (r *recorder) acknowledge(key int, revision uint64) {
	atomicMax(&r.acked[key], revision)
}

// completions returns the sorted completions of all shards, or nil if any was dropped. Call it after all clients have
// ended.
func (r *recorder) completions() []time.Duration {
	var all []time.Duration
	for i := range r.shards {
		if r.shards[i].dropped {
			return nil
		}
		all = append(all, r.shards[i].completions...)
	}
	slices.Sort(all)
	return all
}
