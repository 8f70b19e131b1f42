package load

import (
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

// Config describes a workload: its clients, operations, keys and values. The fields with a setting tag
// are settings that experiments can vary; see package setting. The others are derived from settings or
// from the trial. What only some calls need is in [Plan], [Hooks] and [Bulk].
type Config struct {
	// Clients is the number of concurrent clients. It must be positive.
	Clients int `setting:"clients" synonyms:"concurrency,threads" role:"load" auto:"0" max:"100000" usage:"number of concurrent clients, each with one operation in flight. If it is unset or auto, an open loop adds clients whenever all are busy, until it has 4,096 clients or 32 MiB of values in flight for each type of operation (default: 64, or fewer for large values; an open loop adds more)"`
	// MaxClients, unless it is 0, lets an open loop add clients until it has so many for each type of operation.
	MaxClients int `json:",omitempty"`
	// Rate is the offered load of an open loop in operations per second, or 0 for a closed loop.
	Rate float64 `setting:"rate" synonyms:"qps,rps" role:"load" auto:"0" max:"1e9" usage:"offered load of an open loop, in ops/s (default: closed loop at maximum throughput)"`
	// Arrivals is Random or Even. The empty string means Even.
	Arrivals string `setting:"arrivals" role:"load" needs:"rate" values:"random,even" usage:"arrival process of an open loop: random (Poisson, like many independent users) or even (understates queueing delay)"`
	// ThinkTime is the mean pause between a response and the client's next operation. An open loop,
	// WriteKeys and ReadBack ignore it.
	ThinkTime time.Duration `json:",omitempty" setting:"think-time" role:"load" when:"closed-loop" max:"1m" usage:"mean time for which each client pauses after a response; the pauses are exponentially distributed, apply only to a closed loop, and do not count as latency"`

	// ReadRatio is the fraction of operations that are gets.
	ReadRatio float64 `setting:"read-ratio" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are gets with op=mixed, from 0 to 1; operations that no ratio covers are puts"`
	// ScanRatio is the fraction of operations that are scans.
	ScanRatio float64 `setting:"scan-ratio" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are scans with op=mixed, from 0 to 1"`
	// InsertRatio is the fraction of operations that put a new key.
	InsertRatio float64 `setting:"insert-ratio" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are inserts (puts of new keys) with op=mixed, from 0 to 1"`
	// RMWRatio is the fraction of operations that get a key and then put it. The operations that the
	// four ratios leave are puts.
	RMWRatio float64 `setting:"rmw-ratio" role:"load" needs:"op=mixed" max:"1" usage:"fraction of operations that are read-modify-writes (a get followed by a put of the same key) with op=mixed, from 0 to 1"`
	// ScanLength is the number of keys that a scan asks for.
	ScanLength ScanLength `json:",omitzero" setting:"scan-length" role:"load" when:"scans" usage:"number of keys that each scan requests: a fixed number, or a range such as 1-100"`
	// ScanLengthDistribution is Uniform or Zipfian. The empty string means Uniform.
	ScanLengthDistribution string `setting:"scan-length-distribution" role:"load" when:"scans" values:"uniform,zipfian" usage:"distribution of scan-length over its range; zipfian favors short scans"`

	// Keys is the number of distinct keys, not counting those that are inserted.
	Keys int `setting:"keys" role:"load" min:"1" max:"100000000" usage:"number of distinct keys; if set explicitly, all of them are preloaded (default: 10000, or fewer for large values and for a low rate at --endpoints)"`
	// KeyPrefix starts every key. It is followed by KeySize decimal digits.
	KeyPrefix string
	// KeySize is the size of a key without KeyPrefix. The default is DefaultKeySize.
	KeySize setting.Size `setting:"key-size" role:"load" min:"8" max:"4KiB" usage:"size of each key, not counting the prefix that is added with --endpoints"`
	// KeyOrder is Ordered or Hashed. The empty string means Ordered.
	KeyOrder string `setting:"key-order" role:"load" values:"ordered,hashed" usage:"sort order of the keys. ordered: keys sort in the order of their creation, so inserts go to the end of the key space; hashed: keys sort pseudorandomly, so inserts are spread over the key space"`
	// KeyDistribution is Uniform, Sequential, Zipfian or Latest.
	KeyDistribution string `setting:"key-distribution" role:"load" when:"existing-keys" values:"uniform,sequential,zipfian,latest" usage:"key access pattern. uniform: random; sequential: one key after another; zipfian: a few keys are hot, as in YCSB; latest: the newest keys are hot"`
	// ValueSize is the size of a value in bytes.
	ValueSize int
	// ValueSizes, if not empty, replaces ValueSize with a mix of sizes.
	ValueSizes SizeMix `json:",omitempty"`
	// Large gives some of the operations larger values. It requires a load that has only puts and gets.
	Large LargeValues
	// Compressibility is the fraction of each value that consists of zeros.
	Compressibility float64 `setting:"value-compressibility" role:"load" max:"1" usage:"fraction of each value that compression can remove, from 0 to 1; the rest is random data"`
	// TextValues clears the highest bit of each byte of a value, which makes it valid UTF-8.
	TextValues bool `json:",omitempty"`
	// Seed determines the operations of every client.
	Seed uint64
}

// PeakClients returns the highest number of clients that the load can have.
func (c *Config) PeakClients() int { return max(c.Clients, c.MaxClients*c.TypeCount()) }

func (c *Config) isOpenLoop() bool { return c.Rate > 0 }

func (c *Config) thinks() bool { return c.ThinkTime > 0 && !c.isOpenLoop() }

func (c *Config) mixesSizes() bool { return c.Large.Size > 0 || len(c.ValueSizes) > 0 }
