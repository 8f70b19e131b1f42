package load

import (
	"cmp"
	"context"
	"fmt"
	"sync/atomic"
	"time"
)

// Kind is put or get.
type Kind uint8

// Kinds of operations.
const (
	Put Kind = iota
	Get
	numKinds            // of a load
	Delete   = numKinds // by Delete
)

// String returns the name for reports and the tag of lines in a .hlog.
func (k Kind) String() string { return [numKinds]string{"put", "get"}[k] }

// MarshalText implements encoding.TextMarshaler.
func (k Kind) MarshalText() ([]byte, error) { return []byte(k.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Kind) UnmarshalText(text []byte) error {
	for *k = range numKinds {
		if k.String() == string(text) {
			return nil
		}
	}
	return fmt.Errorf("%q is no kind of operation", text)
}

// Op is one operation. Its client reuses the slices once the Sender has returned.
type Op struct {
	Kind  Kind
	Key   []byte
	Value []byte // of a put
	// ReadBack marks a get that checks an acknowledged write. It must not be a stale read, even if the load's are.
	ReadBack bool
}

// Result is the answer to an operation.
type Result struct {
	// ModRevision is the store's revision that last changed the key; 0 without
	// the key, or if the target has no revisions.
	ModRevision uint64
	// Found reports whether a get found its key. Value belongs to the sender and
	// is good until its next call.
	Found bool
	Value []byte
	Err   error
}

// Sender sends an operation of one client, and returns when it is answered or ctx ends. The next call repairs a broken
// connection. It must not retain the operation. It is used by one goroutine at a time.
type Sender func(ctx context.Context, op *Op) Result

// Target is a system under test. Open may be called from many goroutines.
type Target interface {
	// Open connects a client, counted from 0, until ctx ends.
	Open(ctx context.Context, client int) (Sender, error)
}

// Key distributions.
const (
	Uniform    = "uniform"
	Sequential = "sequential"
)

// Arrivals of operations at a rate.
const (
	Random = "random"
	Even   = "even"
)

// Config describes a load. The fields with a setting tag are settings of experiments; see
// setting.List.
type Config struct {
	Clients int `setting:"clients" min:"1" max:"100000" usage:"clients; each waits for its answer before it sends again"`
	// Rate is 0 in a closed loop.
	Rate float64 `setting:"rate" auto:"0" max:"1e9" usage:"operations a second, on schedule (default: as fast as answers come)"`
	// Arrivals are even unless they are Random.
	Arrivals string `setting:"arrivals" needs:"rate" values:"random,even" usage:"with rate: operations start at random, as those of many users (Poisson), or evenly spaced, which flatters a queue"`

	ReadRatio float64 `setting:"read-ratio" needs:"op=mixed" max:"1" usage:"share of gets for op mixed, 0 to 1"`
	// Keys are KeyPrefix and 16 digits.
	Keys            int `setting:"keys" min:"1" max:"100000000" usage:"distinct keys; if you set them, they are written before the load"`
	KeyPrefix       string
	KeyDistribution string  `setting:"key-distribution" values:"uniform,sequential" usage:"pick keys at random, or in order"`
	ValueSize       int     // bytes
	Compressibility float64 `setting:"value-compressibility" max:"1" usage:"share of a value that gzip can save; the rest is random"`
	// Seed decides the operations of every client.
	Seed uint64

	Warmup   time.Duration
	Duration time.Duration // of the measured window
	// Interval is the resolution of the time series; 0 means a second.
	Interval time.Duration
	// MaxCompletions limits Recording.Completions, of 8 bytes each; 0 for none.
	MaxCompletions int
	// SampledKeys limits Recording.Histories, of 56 KB each; 0 for none.
	SampledKeys int
	// DrainTimeout limits the wait for operations under way after the window; 0 means ten seconds.
	DrainTimeout time.Duration
	// BacklogTimeout limits the wait, within Drain, if an open loop has operations that it could not send in the
	// window; 0 means Drain.
	BacklogTimeout time.Duration
	// RecoveryTimeout limits the wait for a target that is down at the end of the window; 0 means no such wait. One client
	// keeps sending until an operation is acknowledged (see Recording.ResumedAt), and Drain and Backlog count from then.
	// It applies only to Run.
	RecoveryTimeout time.Duration

	// StallTimeout is how long Write and ReadBack go on without any acknowledged operation; 0 for no limit but the context's.
	StallTimeout time.Duration
	// Completed, if not nil, counts the keys that Write and ReadBack have finished. It may be read at any time.
	Completed *atomic.Int64 `json:"-"`
}

func (c Config) withDefaults() Config {
	c.Interval, c.DrainTimeout = cmp.Or(c.Interval, time.Second), cmp.Or(c.DrainTimeout, 10*time.Second)
	c.BacklogTimeout = cmp.Or(c.BacklogTimeout, c.DrainTimeout)
	return c
}

func (c *Config) isOpenLoop() bool { return c.Rate > 0 }

// keyDigits follow the prefix of a key.
const keyDigits = 16

// AppendKey appends the key of an index.
func (c Config) AppendKey(dst []byte, index int) []byte {
	return fmt.Appendf(dst, "%s%0*d", c.KeyPrefix, keyDigits, index)
}

// KeyGroupSize is the number of consecutive keys that share a prefix of AppendGroupPrefix.
const KeyGroupSize = 10_000

// AppendGroupPrefix appends the prefix that the key of an index shares with the others of its KeyGroupSize.
func (c Config) AppendGroupPrefix(dst []byte, index int) []byte {
	const groupDigits = 4
	key := c.AppendKey(dst, index)
	return key[:len(key)-groupDigits]
}

// putDecimal fills p with n and leading zeros.
func putDecimal(p []byte, n int) {
	for i := len(p) - 1; i >= 0; i-- {
		p[i] = '0' + byte(n%10)
		n /= 10
	}
}
