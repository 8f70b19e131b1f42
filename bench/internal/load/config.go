package load

import (
	"cmp"
	"fmt"
	"sync/atomic"
	"time"
)

// Values of Config.KeyDistribution.
const (
	// Uniform picks each key at random with equal probability.
	Uniform = "uniform"
	// Sequential cycles through the keys in ascending order.
	Sequential = "sequential"
)

// Values of Config.Arrivals.
const (
	// Random makes the arrivals a Poisson process.
	Random = "random"
	// Even spaces the arrivals evenly.
	Even = "even"
)

// Config describes a load. The fields with a setting tag are settings that experiments can vary;
// see package setting.
type Config struct {
	// Clients is the number of concurrent clients.
	Clients int `setting:"clients" min:"1" max:"100000" usage:"number of concurrent clients, each with one operation in flight"`
	// Rate is the offered load of an open loop in operations per second, or 0 for a closed loop.
	Rate float64 `setting:"rate" auto:"0" max:"1e9" usage:"offered load of an open loop, in ops/s (default: closed loop at maximum throughput)"`
	// Arrivals is Random or Even. The empty string means Even.
	Arrivals string `setting:"arrivals" needs:"rate" values:"random,even" usage:"arrival process of an open loop: random (Poisson, like many independent users) or even (understates queueing delay)"`

	// ReadRatio is the fraction of operations that are gets.
	ReadRatio float64 `setting:"read-ratio" needs:"op=mixed" max:"1" usage:"fraction of gets with op=mixed, from 0 to 1"`
	// Keys is the number of distinct keys.
	Keys int `setting:"keys" min:"1" max:"100000000" usage:"number of distinct keys; if set explicitly, all of them are preloaded"`
	// KeyPrefix starts every key. It is followed by the key's index in 16 decimal digits.
	KeyPrefix string
	// KeyDistribution is Uniform or Sequential.
	KeyDistribution string `setting:"key-distribution" values:"uniform,sequential" usage:"key access pattern: uniformly random, or in ascending order"`
	// ValueSize is the size of a value in bytes.
	ValueSize int
	// Large gives some of the keys larger values.
	Large LargeValues
	// Compressibility is the fraction of each value that consists of zeros.
	Compressibility float64 `setting:"value-compressibility" max:"1" usage:"fraction of each value that compression can remove; the rest is random"`
	// Seed determines the operations of every client.
	Seed uint64

	// Warmup is how long the load runs before the measurement window.
	Warmup time.Duration
	// Duration is the length of the measurement window.
	Duration time.Duration
	// Interval is the resolution of the time series. The default is one second.
	Interval time.Duration
	// MaxCompletions is the capacity of Recording.Completions. Each entry takes 8 bytes.
	MaxCompletions int
	// SampledKeys is the maximum number of Recording.Histories. Each history takes 56 KB.
	SampledKeys int

	// DrainTimeout limits the wait for operations that are in flight when the window ends. The
	// default is ten seconds.
	DrainTimeout time.Duration
	// BacklogTimeout shortens DrainTimeout for an open loop that has not yet sent all operations
	// that were due in the window. The default is DrainTimeout.
	BacklogTimeout time.Duration
	// RecoveryTimeout limits the wait for a target that is down when the window ends; 0 disables
	// that wait. One client keeps sending until an operation is acknowledged (see
	// Recording.ResumedAt), and DrainTimeout and BacklogTimeout start then. Only Run uses it.
	RecoveryTimeout time.Duration

	// StallTimeout is how long WriteKeys and ReadBack continue without any acknowledged operation.
	// If it is 0, there is no such limit.
	StallTimeout time.Duration
	// Completed, if not nil, counts the keys that WriteKeys and ReadBack have finished. It may be
	// read while they run.
	Completed *atomic.Int64 `json:"-"`
}

func (c Config) withDefaults() Config {
	c.Interval = cmp.Or(c.Interval, time.Second)
	c.DrainTimeout = cmp.Or(c.DrainTimeout, 10*time.Second)
	c.BacklogTimeout = cmp.Or(c.BacklogTimeout, c.DrainTimeout)
	return c
}

func (c *Config) isOpenLoop() bool { return c.Rate > 0 }

// keyDigits is the number of digits that follow the prefix of a key.
const keyDigits = 16

// AppendKey appends the key with the given index to dst and returns the extended slice.
func (c Config) AppendKey(dst []byte, index int) []byte {
	return fmt.Appendf(dst, "%s%0*d", c.KeyPrefix, keyDigits, index)
}

// KeyGroupSize is the number of consecutive keys that share a prefix of AppendGroupPrefix.
const KeyGroupSize = 10_000

// AppendGroupPrefix appends the prefix that the key with the given index shares with the other
// keys of its group, and returns the extended slice. See KeyGroupSize.
func (c Config) AppendGroupPrefix(dst []byte, index int) []byte {
	const groupDigits = 4
	key := c.AppendKey(dst, index)
	return key[:len(key)-groupDigits]
}
