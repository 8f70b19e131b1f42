package load

import "math/rand/v2"

// maxOwnBufferSize is the largest value of a SizeMix for which each client has a buffer of its own.
const maxOwnBufferSize = 32 << 10

// workload generates the operations of one client. They depend only on the seed and the client's
// number or, in an open loop, their place in the schedule. Only inserts, the keys that follow them, and
// which client of a closed loop gets a large operation depend on the progress of all clients.
// A workload is not safe for concurrent use.
type workload struct {
	*sharedState

	cfg *Config
	// Keys and values use separate generators, so that the keys do not depend on the value size.
	keySource wyrand
	keyRand   *rand.Rand // draws from keySource
	valueRand wyrand
	keyZipf   zipf
	scanZipf  zipf
	// nextKey and nextLargeKey are the positions of the next key among those of its size, if the keys
	// are sequential.
	nextKey      int
	nextLargeKey int

	smallKeys       int
	largeKeys       int
	largePeriod     int // see LargeValues.period
	largeBufferSize int
	hashedKeys      bool

	// The current operation, the index of its key, and the buffers that it refers to.
	op         Op
	keyIndex   int
	key        []byte
	value      []byte
	largeValue []byte // borrowed from largeBuffers; nil unless the operation's value exceeds value
	scanRange  Range
	get        Op   // the first half of a read-modify-write
	hasClaim   bool // the operation is an insert whose key is neither acknowledged nor released
}

// sharedState is what the workloads of all clients have in common. It is safe for concurrent use.
type sharedState struct {
	large        *largeSequence // for a closed loop
	largeBuffers bufferPool
	inserts      *insertSequence // nil if the load has no inserts
}

func newSharedState(c *Config) *sharedState {
	shared := &sharedState{large: newLargeSequence(c)}
	if c.InsertRatio > 0 {
		shared.inserts = newInsertSequence(c.Keys)
	}
	return shared
}

// newWorkloads returns the workloads of all clients.
func newWorkloads(c *Config) []*workload {
	shared := newSharedState(c)
	workloads := make([]*workload, c.Clients)
	for client := range workloads {
		workloads[client] = newWorkload(c, client, shared)
	}
	return workloads
}

func newWorkload(c *Config, client int, shared *sharedState) *workload {
	largeKeys := c.Large.Keys(c.Keys)
	smallKeys := c.Keys - largeKeys
	w := &workload{
		sharedState:     shared,
		cfg:             c,
		smallKeys:       smallKeys,
		largeKeys:       largeKeys,
		largePeriod:     c.Large.period(),
		largeBufferSize: max(c.Large.Size, int(c.ValueSizes.Max())),
		hashedKeys:      c.KeyOrder == Hashed,
		key:             c.AppendKey(nil, 0),
		scanRange:       Range{End: c.endOfKeys()},
	}
	w.keyRand = rand.New(&w.keySource) //nolint:gosec // the workload must be reproducible
	w.seed(client)
	w.seek(client, 0)
	switch {
	case !c.Writes():
	case len(c.ValueSizes) > 0:
		w.value = make([]byte, min(c.ValueSizes.Max(), maxOwnBufferSize))
	default:
		w.value = make([]byte, c.ValueSize)
	}
	return w
}

// seed starts one of the random sequences of the load's seed.
func (w *workload) seed(stream int) {
	w.keySource = newWyrand(w.cfg.Seed, uint64(2*stream))
	w.valueRand = newWyrand(w.cfg.Seed, uint64(2*stream+1))
}

// seek moves to the sequential keys that a client reaches after some steps. The clients are spread
// evenly over the key space.
func (w *workload) seek(client, steps int) {
	position := func(keys int) int { return (client*keys/w.cfg.Clients + steps) % max(1, keys) }
	w.nextKey = position(w.smallKeys)
	w.nextLargeKey = position(w.largeKeys)
}

// nextFor is like next for an open loop. Which client is free to send an operation depends on the
// target, so the operation must not depend on the client, or two variants would get different requests.
func (w *workload) nextFor(a arrival) *Op {
	stream := -2 * (a.number + 1) // the clients of a preload have the streams from 0 up
	if a.large {
		stream++
	}
	w.seed(stream)
	w.seek(a.number%w.cfg.Clients, a.number/w.cfg.Clients)
	return w.nextOfSize(a.large)
}

// next returns the client's next operation. It overwrites the previous one. Except for inserts, it
// allocates only if the clients have never had as many large puts at once.
func (w *workload) next() *Op { return w.nextOfSize(w.large.next()) }

// nextOfSize is like next, but the caller decides whether the operation is large.
func (w *workload) nextOfSize(large bool) *Op {
	if !w.cfg.HasOnlyPutsAndGets() {
		return w.nextOfAnyClass()
	}
	kind := Put
	if ratio := w.cfg.ReadRatio; ratio == 1 || (ratio > 0 && w.keyRand.Float64() < ratio) {
		kind = Get
	}
	switch {
	case w.largeKeys == 0:
		return w.set(kind, w.pick(&w.nextKey, w.smallKeys))
	case large || w.smallKeys == 0:
		return w.set(kind, w.pick(&w.nextLargeKey, w.largeKeys)*w.largePeriod)
	}
	position := w.pick(&w.nextKey, w.smallKeys)
	largeKeysBefore := position/(w.largePeriod-1) + 1
	return w.set(kind, position+largeKeysBefore)
}

// nextOfAnyClass is like next for a load with scans, inserts or read-modify-writes. The caller must
// call finishInsert before it asks for another operation.
func (w *workload) nextOfAnyClass() *Op {
	c := w.cfg
	draw := w.keyRand.Float64()
	if draw < c.InsertRatio {
		w.set(Put, w.inserts.claim())
		w.op.Insert = true
		w.hasClaim = true
		return &w.op
	}

	key := w.pick(&w.nextKey, c.Keys)
	switch draw -= c.InsertRatio; {
	case draw < c.ReadRatio:
		w.set(Get, key)
	case draw < c.ReadRatio+c.ScanRatio:
		w.set(Scan, key)
		w.scanRange.Limit = w.drawScanLength()
		w.op.Range = &w.scanRange
	case draw < c.ReadRatio+c.ScanRatio+c.RMWRatio:
		w.set(Put, key)
		w.op.followsGet = true
		w.get = Op{Kind: Get, Key: w.key}
	default:
		w.set(Put, key)
	}
	return &w.op
}

// finishInsert records whether the current operation was acknowledged, if it is an insert whose
// outcome has not been recorded yet.
func (w *workload) finishInsert(acknowledged bool) {
	switch {
	case !w.hasClaim:
	case acknowledged:
		w.inserts.acknowledge(w.keyIndex)
	default:
		w.inserts.release(w.keyIndex)
	}
	w.hasClaim = false
}

// pick returns one of n positions according to the key distribution. If the keys are sequential, it
// advances the cursor. As in YCSB, only the skewed distributions extend to inserted keys.
func (w *workload) pick(cursor *int, n int) int {
	switch w.cfg.KeyDistribution {
	case Sequential:
		position := *cursor
		*cursor = (position + 1) % n
		return position
	case Zipfian:
		return keyOfRank(w.keyZipf.draw(w.keyRand, scrambledRanks), w.withInserted(n))
	case Latest:
		n = w.withInserted(n)
		return n - 1 - int(w.keyZipf.draw(w.keyRand, int64(n)))
	}
	return w.keyRand.IntN(n)
}

// withInserted returns the number of keys that exist, given their number before any inserts.
func (w *workload) withInserted(initial int) int {
	if w.inserts == nil {
		return initial
	}
	return int(w.inserts.existing.Load())
}

// set overwrites the current operation with one of the given kind and key index, and returns it.
func (w *workload) set(kind Kind, key int) *Op {
	if w.largeValue != nil {
		w.largeBuffers.put(w.largeValue)
		w.largeValue = nil
	}
	w.op = Op{Kind: kind, Key: w.key, Large: w.largePeriod > 0 && key%w.largePeriod == 0}
	w.keyIndex = key
	putKeyDigits(w.key[len(w.cfg.KeyPrefix):], key, w.hashedKeys)
	if kind != Put {
		return &w.op
	}

	w.op.Value = w.value
	if w.op.Large || len(w.cfg.ValueSizes) > 0 {
		w.op.Value = w.buffer(w.cfg.ValueSizeOf(key))
	}
	w.fillValue(w.op.Value)
	return &w.op
}

// buffer returns memory for a value, which is valid until the next operation.
func (w *workload) buffer(size int) []byte {
	if size <= len(w.value) {
		return w.value[:size]
	}
	w.largeValue = w.largeBuffers.get(w.largeBufferSize)
	return w.largeValue[:size]
}

// fillValue generates a value with the configured compressibility. Each 1 KiB segment consists of
// random bytes followed by zeros, so a fragment that is sent on its own compresses as well as the
// whole value.
func (w *workload) fillValue(value []byte) {
	const segmentSize = 1024
	compressibility := w.cfg.Compressibility
	if compressibility == 0 {
		w.valueRand.fill(value)
		return
	}
	for len(value) > 0 {
		n := min(segmentSize, len(value))
		randomBytes := n - int(compressibility*float64(n))
		w.valueRand.fill(value[:randomBytes])
		clear(value[randomBytes:n])
		value = value[n:]
	}
}
