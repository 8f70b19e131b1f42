package load

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
)

// counts holds the histograms and counters of a shard, an interval or a whole window.
type counts struct {
	response [numClasses]*Histogram // nil for the classes that Config.classTags omits
	service  [numClasses]*Histogram // nil in a closed loop
	lag      *Histogram             // nil in a closed loop
	byTag    map[string]*Histogram  // all of the above, by their tags in an .hlog file

	operations    uint64 // acknowledged operations
	notFound      uint64 // acknowledged gets that did not find their key
	scannedKeys   uint64
	emptyScans    uint64
	valueBytes    uint64
	errors        [codes.Unauthenticated + 1]uint64 // by gRPC status code
	errorsByClass [numClasses]uint64                // the same errors, by class of operation

	warmupOperations uint64
	warmupErrors     uint64
}

func newCounts(cfg *Config) *counts {
	openLoop := cfg.isOpenLoop()
	c := &counts{byTag: map[string]*Histogram{}}
	newTagged := func(tag string) *Histogram {
		c.byTag[tag] = NewHistogram()
		return c.byTag[tag]
	}
	for class, tag := range cfg.classTags() {
		if tag == "" {
			continue
		}
		c.response[class] = newTagged(tag)
		if openLoop {
			c.service[class] = newTagged(tag + serviceTagSuffix)
		}
	}
	if openLoop {
		c.lag = newTagged(lagTag)
	}
	return c
}

// add merges other into c without loss of precision.
func (c *counts) add(other *counts) {
	for tag, h := range c.byTag {
		h.Add(other.byTag[tag])
	}
	for i := range c.errors {
		c.errors[i] += other.errors[i]
	}
	for class := range numClasses {
		c.errorsByClass[class] += other.errorsByClass[class]
	}
	c.operations += other.operations
	c.notFound += other.notFound
	c.scannedKeys += other.scannedKeys
	c.emptyScans += other.emptyScans
	c.valueBytes += other.valueBytes
	c.warmupOperations += other.warmupOperations
	c.warmupErrors += other.warmupErrors
}

// reset zeroes all counts but keeps the memory of the histograms.
func (c *counts) reset() {
	for _, h := range c.byTag {
		h.reset()
	}
	*c = counts{response: c.response, service: c.service, lag: c.lag, byTag: c.byTag}
}

// resetWarmup zeroes only the counts of the warm-up.
func (c *counts) resetWarmup() {
	c.warmupOperations = 0
	c.warmupErrors = 0
}

func (c *counts) totalErrors() uint64 {
	var total uint64
	for _, n := range c.errors {
		total += n
	}
	return total
}

// timing holds the measurements of one operation. See "Latency" in the package comment.
type timing struct {
	response time.Duration
	service  time.Duration
	lag      time.Duration
}

// shard records the operations of a subset of the clients. Its counts are double-buffered, so that
// collecting an interval hardly blocks the clients.
type shard struct {
	mu     sync.Mutex
	active *counts
	spare  *counts // empty, except during a swap
	// completions covers the whole window and is not swapped. It never grows beyond its initial
	// capacity, because the clients would have to wait while it is copied.
	completions []Completion
	dropped     bool // a completion did not fit
	// innerBytes is the running total for crossing.overtaken.
	innerBytes atomic.Uint64

	_ [64]byte // prevents false sharing between shards
}

// recorder collects the results of all clients. Clients may use it concurrently.
type recorder struct {
	shards      []shard
	acked       []atomic.Uint64                                   // highest acknowledged revision, by key index
	firstErrors [codes.Unauthenticated + 1]atomic.Pointer[string] // by gRPC status code
	sampler     *sampler

	insertedMu    sync.Mutex
	ackedInserted []uint64 // continues acked for the inserted keys
}

func newRecorder(p *Plan, shards int) *recorder {
	r := &recorder{
		shards:  make([]shard, shards),
		acked:   make([]atomic.Uint64, p.Keys),
		sampler: newSampler(&p.Config, p.SampledKeys),
	}
	for i := range r.shards {
		s := &r.shards[i]
		s.active = newCounts(&p.Config)
		s.spare = newCounts(&p.Config)
		s.completions = make([]Completion, 0, p.MaxCompletions/shards)
	}
	return r
}

// shard returns the shard in which a client records its operations.
func (r *recorder) shard(client int) *shard { return &r.shards[client%len(r.shards)] }

// record counts an operation that belongs to the window.
func (s *shard) record(op *Op, result *Result, bytes float64, t *timing) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.active
	class := op.class()
	if c.lag != nil {
		c.lag.Record(t.lag, 1)
	}
	if result.Err != nil {
		c.errors[min(errorCode(result.Err), codes.Code(len(c.errors)-1))]++
		c.errorsByClass[class]++
		return
	}

	c.operations++
	c.response[class].Record(t.response, 1)
	if c.service[class] != nil {
		c.service[class].Record(t.service, 1)
	}
	c.valueBytes += uint64(bytes)
	switch {
	case op.Kind == Put && !op.followsGet:
	case op.Kind == Scan && result.Scanned == 0:
		c.emptyScans++
	case op.Kind == Scan:
		c.scannedKeys += uint64(result.Scanned)
	case !result.Found:
		c.notFound++
	}
}

// recordCompletion adds to the completions, if there is room.
func (s *shard) recordCompletion(c Completion) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.completions) == cap(s.completions) {
		s.dropped = true
		return
	}
	s.completions = append(s.completions, c)
}

// recordWarmup counts an operation that belongs to the warm-up.
func (s *shard) recordWarmup(result *Result) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := s.active
	if result.Err != nil {
		c.warmupErrors++
		return
	}
	c.warmupOperations++
}

// swap adds everything that was recorded since the previous swap to dst. It holds a shard's lock
// only while it exchanges two pointers. It must not be called concurrently with itself.
func (r *recorder) swap(dst *counts) {
	for i := range r.shards {
		s := &r.shards[i]
		s.mu.Lock()
		s.active, s.spare = s.spare, s.active
		s.mu.Unlock()
		dst.add(s.spare)
		s.spare.reset()
	}
}

// acknowledge records that a response reported the given mod revision for a key.
func (r *recorder) acknowledge(key int, revision uint64) {
	if key < len(r.acked) {
		atomicMax(&r.acked[key], revision)
		return
	}
	r.insertedMu.Lock()
	defer r.insertedMu.Unlock()
	i := key - len(r.acked)
	for i >= len(r.ackedInserted) {
		r.ackedInserted = append(r.ackedInserted, 0)
	}
	r.ackedInserted[i] = max(r.ackedInserted[i], revision)
}

// completions returns the completions of all shards in order, or nil if any was dropped. It must
// not be called before all clients have stopped.
func (r *recorder) completions() []Completion {
	var all []Completion
	for i := range r.shards {
		if r.shards[i].dropped {
			return nil
		}
		all = append(all, r.shards[i].completions...)
	}
	slices.SortFunc(all, func(a, b Completion) int { return cmp.Compare(a.End, b.End) })
	return all
}
