package load

import (
	"encoding/binary"
	"math/bits"
	"math/rand/v2"
)

// workload generates the operations of one client, from the seed and the client's number only. It is for
// one goroutine.
type workload struct {
	cfg *Config
	// Two generators, so that keys do not depend on the size of values.
	choose     *rand.Rand
	values     wyrand
	position   int // of sequential keys
	op         Op
	keyIndex   int // of its key
	key, value []byte
}

func newWorkload(c *Config, client int) *workload {
	choose := newWyrand(c.Seed, uint64(2*client))
	s := &workload{
		cfg:    c,
		choose: rand.New(&choose), //nolint:gosec // keys, not secrets
		values: newWyrand(c.Seed, uint64(2*client+1)),
		// Sequential clients start at equal distances.
		position: client * c.Keys / c.Clients,
		key:      c.AppendKey(nil, 0),
	}
	if c.ReadRatio < 1 {
		s.value = make([]byte, c.ValueSize)
	}
	return s
}

// next returns the client's next operation, in the memory of the last. It allocates nothing.
func (s *workload) next() *Op {
	kind := Put
	if ratio := s.cfg.ReadRatio; ratio == 1 || ratio > 0 && s.choose.Float64() < ratio {
		kind = Get
	}
	key := s.position
	if s.cfg.KeyDistribution == Sequential {
		s.position = (key + 1) % s.cfg.Keys
	} else {
		key = s.choose.IntN(s.cfg.Keys)
	}
	return s.set(kind, key)
}

func (s *workload) set(kind Kind, key int) *Op {
	s.op, s.keyIndex = Op{Kind: kind, Key: s.key}, key
	putDecimal(s.key[len(s.cfg.KeyPrefix):], key)
	if kind == Put {
		s.op.Value = s.value
		s.fill(s.value)
	}
	return &s.op
}

// fill makes a value: in each piece random bytes, then zeros, which compress away. A
// part of a value that travels by itself thus compresses like the whole.
func (s *workload) fill(value []byte) {
	const piece = 1024
	saved := s.cfg.Compressibility
	if saved == 0 {
		s.values.fill(value)
		return
	}
	for len(value) > 0 {
		n := min(piece, len(value))
		random := n - int(saved*float64(n))
		s.values.fill(value[:random])
		clear(value[random:n])
		value = value[n:]
	}
}

// wyrand is wyrand: one 64-bit multiplication per word, 8 GB/s on the machine it was chosen on. The
// speed matters because each value has new content: values from one shared buffer would compress
// and cache better than real data. PCG and ChaCha8 of math/rand/v2 generate about 1 GB/s, so a
// value of 1 MiB would cost as much to generate as to send.
type wyrand struct{ state uint64 }

// newWyrand gives each (seed, stream) a sequence of its own.
func newWyrand(seed, stream uint64) wyrand {
	r := wyrand{state: seed}
	r.state = r.Uint64() ^ stream*0x9e3779b97f4a7c15
	r.state = r.Uint64()
	return r
}

// Uint64 implements rand.Source.
func (r *wyrand) Uint64() uint64 {
	r.state += 0xa0761d6478bd642f
	hi, lo := bits.Mul64(r.state, r.state^0xe7037ed1a0b428db)
	return hi ^ lo
}

func (r *wyrand) fill(p []byte) {
	s := *r // in a register, not in memory
	for len(p) >= 8 {
		binary.LittleEndian.PutUint64(p, s.Uint64())
		p = p[8:]
	}
	if len(p) > 0 {
		var last [8]byte
		binary.LittleEndian.PutUint64(last[:], s.Uint64())
		copy(p, last[:])
	}
	*r = s
}
