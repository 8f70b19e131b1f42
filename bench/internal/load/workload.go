package load

import "math/rand/v2"

// workload generates the operations of one client. They depend only on the seed and the client's
// number. A workload is not safe for concurrent use.
type workload struct {
	cfg *Config
	// Keys and values use separate generators, so that the keys do not depend on the value size.
	keyRand   *rand.Rand
	valueRand wyrand
	nextKey   int // index of the next key, if the keys are sequential

	// The current operation, the index of its key, and the buffers that it refers to.
	op       Op
	keyIndex int
	key      []byte
	value    []byte
}

func newWorkload(c *Config, client int) *workload {
	keySource := newWyrand(c.Seed, uint64(2*client))
	w := &workload{
		cfg:       c,
		keyRand:   rand.New(&keySource), //nolint:gosec // the workload must be reproducible
		valueRand: newWyrand(c.Seed, uint64(2*client+1)),
		nextKey:   client * c.Keys / c.Clients, // spread the clients evenly over the key space
		key:       c.AppendKey(nil, 0),
	}
	if c.ReadRatio < 1 {
		w.value = make([]byte, c.ValueSize)
	}
	return w
}

// next returns the client's next operation. It overwrites the previous one and does not allocate.
func (w *workload) next() *Op {
	kind := Put
	if ratio := w.cfg.ReadRatio; ratio == 1 || (ratio > 0 && w.keyRand.Float64() < ratio) {
		kind = Get
	}
	key := w.nextKey
	if w.cfg.KeyDistribution == Sequential {
		w.nextKey = (key + 1) % w.cfg.Keys
	} else {
		key = w.keyRand.IntN(w.cfg.Keys)
	}
	return w.set(kind, key)
}

// set overwrites the current operation with one of the given kind and key index, and returns it.
func (w *workload) set(kind Kind, key int) *Op {
	w.op = Op{Kind: kind, Key: w.key}
	w.keyIndex = key
	putDecimal(w.key[len(w.cfg.KeyPrefix):], key)
	if kind == Put {
		w.op.Value = w.value
		w.fillValue(w.value)
	}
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
