package load

import "math/rand/v2"

// workload generates the operations of one client. They depend only on the seed and the client's
// number. A workload is not safe for concurrent use.
type workload struct {
	cfg *Config
	// Keys and values use separate generators, so that the keys do not depend on the value size.
	keyRand   *rand.Rand
	valueRand wyrand
	// nextKey and nextLargeKey are the positions of the next key among those of its size, if the keys
	// are sequential.
	nextKey      int
	nextLargeKey int

	smallKeys    int
	largeKeys    int
	largePeriod  int // see LargeValues.period
	largeBuffers *bufferPool

	// The current operation, the index of its key, and the buffers that it refers to.
	op         Op
	keyIndex   int
	key        []byte
	value      []byte
	largeValue []byte // borrowed from largeBuffers; nil unless the operation is a large put
}

// newWorkloads returns the workloads of all clients.
func newWorkloads(c *Config) []*workload {
	largeBuffers := new(bufferPool)
	workloads := make([]*workload, c.Clients)
	for client := range workloads {
		workloads[client] = newWorkload(c, client, largeBuffers)
	}
	return workloads
}

func newWorkload(c *Config, client int, largeBuffers *bufferPool) *workload {
	keySource := newWyrand(c.Seed, uint64(2*client))
	largeKeys := c.Large.Keys(c.Keys)
	smallKeys := c.Keys - largeKeys
	w := &workload{
		cfg:          c,
		keyRand:      rand.New(&keySource), //nolint:gosec // the workload must be reproducible
		valueRand:    newWyrand(c.Seed, uint64(2*client+1)),
		nextKey:      client * smallKeys / c.Clients, // spread the clients evenly over the key space
		nextLargeKey: client * largeKeys / c.Clients,
		smallKeys:    smallKeys,
		largeKeys:    largeKeys,
		largePeriod:  c.Large.period(),
		largeBuffers: largeBuffers,
		key:          c.AppendKey(nil, 0),
	}
	if c.ReadRatio < 1 {
		w.value = make([]byte, c.ValueSize)
	}
	return w
}

// next returns the client's next operation. It overwrites the previous one. It allocates only if
// the clients have never had as many large puts at once.
func (w *workload) next() *Op {
	return w.nextOfSize(w.largeKeys > 0 && w.keyRand.Float64() < w.cfg.Large.Ratio)
}

// nextOfSize is like next, but the caller decides whether the operation is large.
func (w *workload) nextOfSize(large bool) *Op {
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

// pick returns one of n positions according to the key distribution. If the keys are sequential, it
// advances the cursor.
func (w *workload) pick(cursor *int, n int) int {
	if w.cfg.KeyDistribution != Sequential {
		return w.keyRand.IntN(n)
	}
	position := *cursor
	*cursor = (position + 1) % n
	return position
}

// set overwrites the current operation with one of the given kind and key index, and returns it.
func (w *workload) set(kind Kind, key int) *Op {
	if w.largeValue != nil {
		w.largeBuffers.put(w.largeValue)
		w.largeValue = nil
	}
	w.op = Op{Kind: kind, Key: w.key, Large: w.largePeriod > 0 && key%w.largePeriod == 0}
	w.keyIndex = key
	putDecimal(w.key[len(w.cfg.KeyPrefix):], key)
	if kind != Put {
		return &w.op
	}

	w.op.Value = w.value
	if w.op.Large {
		w.largeValue = w.largeBuffers.get(w.cfg.Large.Size)
		w.op.Value = w.largeValue
	}
	w.fillValue(w.op.Value)
	return &w.op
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

// putDecimal fills p with the decimal digits of n, padded with leading zeros.
func putDecimal(p []byte, n int) {
	for i := len(p) - 1; i >= 0; i-- {
		p[i] = '0' + byte(n%10)
		n /= 10
	}
}
