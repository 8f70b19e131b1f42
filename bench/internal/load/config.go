package load

import (
	"cmp"
	"sync/atomic"
	"time"

	"raftlab/kv/setting"
)

// Values of Config.KeyDistribution.
const (
	// Uniform picks each key at random with equal probability.
	Uniform = "uniform"
	// Sequential cycles through the keys in ascending order.
	Sequential = "sequential"
	// Zipfian makes some keys, which are scattered over the key space, far more popular than others.
	Zipfian = "zipfian"
	// Latest is a zipfian distribution in which the newest key is the most popular one.
	Latest = "latest"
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
	// Clients is the number of concurrent clients. It must be positive.
	Clients int `setting:"clients" synonyms:"concurrency,threads" group:"load" role:"load" auto:"0" max:"100000" usage:"number of concurrent clients, each with one operation in flight. If it is unset or auto, an open loop adds clients whenever all are busy, until it has 4,096 clients or 32 MiB of values in flight (default: 64, or fewer for large values; an open loop adds more)"`
	// MaxClients, if it exceeds Clients, lets an open loop add clients up to that number.
	MaxClients int `json:",omitempty"`
	// Rate is the offered load of an open loop in operations per second, or 0 for a closed loop.
	Rate float64 `setting:"rate" synonyms:"qps,rps" group:"load" role:"load" auto:"0" max:"1e9" usage:"offered load of an open loop, in ops/s (default: closed loop at maximum throughput)"`
	// Arrivals is Random or Even. The empty string means Even.
	Arrivals string `setting:"arrivals" group:"load" role:"load" needs:"rate" values:"random,even" usage:"arrival process of an open loop: random (Poisson, like many independent users) or even (understates queueing delay)"`
	// ThinkTime is the mean pause between a response and the client's next operation. An open loop,
	// WriteKeys and ReadBack ignore it.
	ThinkTime time.Duration `json:",omitempty" setting:"think-time" group:"load" role:"load" when:"closed-loop" max:"1m" usage:"mean of the exponentially distributed pause that each client of a closed loop makes after a response; it does not count as latency"`

	// ReadRatio is the fraction of operations that are gets.
	ReadRatio float64 `setting:"read-ratio" group:"operations" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are gets with op=mixed, from 0 to 1; operations that none of the ratios accounts for are puts"`
	// ScanRatio is the fraction of operations that are scans.
	ScanRatio float64 `setting:"scan-ratio" group:"operations" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are scans with op=mixed, from 0 to 1"`
	// InsertRatio is the fraction of operations that put a new key.
	InsertRatio float64 `setting:"insert-ratio" group:"operations" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are inserts (puts of new keys) with op=mixed, from 0 to 1"`
	// RMWRatio is the fraction of operations that get a key and then put it. The operations that the
	// four ratios leave are puts.
	RMWRatio float64 `setting:"rmw-ratio" group:"operations" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are read-modify-writes (a get followed by a put of the same key) with op=mixed, from 0 to 1"`
	// ScanLength is the number of keys that a scan asks for.
	ScanLength ScanLength `json:",omitzero" setting:"scan-length" group:"operations" role:"load" when:"scans" usage:"number of keys that each scan requests: a fixed number, or a range such as 1-100"`
	// ScanLengthDistribution is Uniform or Zipfian. The empty string means Uniform.
	ScanLengthDistribution string `setting:"scan-length-distribution" group:"operations" role:"load" when:"scans" values:"uniform,zipfian" usage:"distribution of scan-length over its range; zipfian favors short scans"`

	// Keys is the number of distinct keys, not counting those that are inserted.
	Keys int `setting:"keys" group:"data" role:"load" min:"1" max:"100000000" usage:"number of distinct keys; if set explicitly, all of them are preloaded (default: 10000, or fewer for large values and for a low rate at --endpoints)"`
	// KeyPrefix starts every key. It is followed by KeySize decimal digits.
	KeyPrefix string
	// KeySize is the size of a key without KeyPrefix. The default is DefaultKeySize.
	KeySize setting.Size `setting:"key-size" group:"data" role:"load" min:"8" max:"4KiB" usage:"size of each key, not counting the prefix that is added with --endpoints"`
	// KeyOrder is Ordered or Hashed. The empty string means Ordered.
	KeyOrder string `setting:"key-order" group:"data" role:"load" values:"ordered,hashed" usage:"sort order of the keys. ordered: keys sort in the order of their creation, so inserts go to the end of the key space; hashed: keys sort pseudorandomly, so inserts are spread over the key space"`
	// KeyDistribution is Uniform, Sequential, Zipfian or Latest.
	KeyDistribution string `setting:"key-distribution" group:"data" role:"load" when:"existing-keys" values:"uniform,sequential,zipfian,latest" usage:"key access pattern. uniform: random; sequential: one key after another; zipfian: a few keys are hot, as in YCSB; latest: the newest keys are hot"`
	// ValueSize is the size of a value in bytes.
	ValueSize int
	// ValueSizes, if not empty, replaces ValueSize with a size for each key.
	ValueSizes SizeMix `json:",omitempty"`
	// Large gives some of the keys larger values. It requires a load that has only puts and gets.
	Large LargeValues
	// Compressibility is the fraction of each value that consists of zeros.
	Compressibility float64 `setting:"value-compressibility" group:"data" role:"load" max:"1" usage:"fraction of each value that compression can remove, from 0 to 1; the rest is random data"`
	// Seed determines the operations of every client.
	Seed uint64

	// Warmup is how long the load runs before the measurement window.
	Warmup time.Duration
	// DropsWarmupBacklog makes an open loop skip the operations of the warm-up that it has not sent when
	// the window begins. An overloaded target would otherwise spend the window on uncounted operations.
	DropsWarmupBacklog bool `json:",omitempty"`
	// Duration is the length of the measurement window.
	Duration time.Duration
	// WarmupRange and DurationRange let Run adapt Warmup and Duration, which they must include unless they are
	// fixed. In an open loop, that requires Counting.
	WarmupRange, DurationRange LengthRange
	// Counting, if not nil, makes Run choose from these ranges by its counts instead of the latency alone. It
	// requires virtual time.
	Counting *Counting `json:"-"`
	// Interrupt, if it is closed during the window, ends the window at once and without a drain. The
	// operations in flight then count neither as acknowledged nor as failed. Only Run uses it.
	Interrupt <-chan struct{} `json:"-"`
	// EndWindow, if it is closed during the window, moves the end of the window to that moment. Unlike
	// after Interrupt, the measurement is like that of a load with a shorter Duration. Only Run uses it.
	EndWindow <-chan struct{} `json:"-"`
	// Interval is the resolution of the time series. The default is one second.
	Interval time.Duration
	// MaxCompletions is the capacity of Measurement.Completions. Each entry takes 16 bytes.
	MaxCompletions int
	// SampledKeys is the maximum number of Measurement.Histories. Each history takes 56 KB.
	SampledKeys int
	// Requests, if not nil, receives single operations of Run or of a Pool.
	Requests *RequestLog `json:"-"`

	// DrainTimeout limits the wait for operations that are in flight when the window ends. In a
	// closed loop, Run restarts it with each response. The default is ten seconds.
	DrainTimeout time.Duration
	// BacklogTimeout shortens DrainTimeout for an open loop that has not yet sent all operations
	// that were due in the window. The default is DrainTimeout.
	BacklogTimeout time.Duration
	// DropsBacklog makes an open loop stop sending at BacklogTimeout, and wait for the operations in
	// flight as usual. Those that it has not sent are the [Measurement.Backlog], and have not failed.
	DropsBacklog bool `json:",omitempty"`
	// RecoveryTimeout limits the wait for a target that is down when the window ends; 0 disables
	// that wait. One client keeps sending until an operation of each class is acknowledged, and
	// DrainTimeout and BacklogTimeout start then. Only Run uses it.
	RecoveryTimeout time.Duration

	// BulkRate limits the requests of WriteKeys and ReadBack, including their retries.
	BulkRate RateLimit `json:",omitempty"`
	// BulkQueueDelay, if not 0, makes WriteKeys keep so few puts in flight that they queue in the target
	// for only about that long. It is not for deletes or a Subset.
	BulkQueueDelay time.Duration `json:",omitempty"`
	// Subset, if not empty, restricts WriteKeys to these of the first Keys keys.
	Subset KeySet `json:",omitempty"`
	// StallTimeout is how long WriteKeys and ReadBack continue without any acknowledged operation.
	// If it is 0, there is no such limit.
	StallTimeout time.Duration
	// Completed, if not nil, counts the keys that WriteKeys and ReadBack have finished, or the operations
	// of Run that were acknowledged. It may be read while they run.
	Completed *atomic.Int64 `json:"-"`
}

func (c Config) withDefaults() Config {
	c.Interval = cmp.Or(c.Interval, time.Second)
	c.DrainTimeout = cmp.Or(c.DrainTimeout, 10*time.Second)
	c.BacklogTimeout = cmp.Or(c.BacklogTimeout, c.DrainTimeout)
	return c
}

func (c *Config) isOpenLoop() bool { return c.Rate > 0 }

func (c *Config) thinks() bool { return c.ThinkTime > 0 && !c.isOpenLoop() }

func (c *Config) mixesSizes() bool { return c.Large.Size > 0 || len(c.ValueSizes) > 0 }

func (c *Config) hasFixedLengths() bool { return c.WarmupRange.IsFixed() && c.DurationRange.IsFixed() }

// countsWindow reports whether the length of the window is unknown until it ends.
func (c *Config) countsWindow() bool { return c.Counting != nil && !c.DurationRange.IsFixed() }
