package load

import (
	"encoding/binary"
	"math/bits"
)

// wyrand is Wang Yi's pseudorandom number generator. It needs one 64-bit multiplication per word,
// and produced 8 GB/s on the machine on which it was chosen.
//
// Speed matters because every value has fresh content: values from a shared buffer would compress
// and cache better than real data. PCG and ChaCha8 from math/rand/v2 produce about 1 GB/s, at which
// a 1 MiB value would cost as much to generate as to send.
type wyrand struct{ state uint64 }

// newWyrand returns a generator whose sequence is specific to the pair of seed and stream.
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

// fill overwrites p with random bytes.
func (r *wyrand) fill(p []byte) {
	local := *r // a local copy lets the compiler keep the state in a register

	// This loop is unrolled, so that it advances p and checks its length only once for four words.
	for len(p) >= 32 {
		binary.LittleEndian.PutUint64(p[0:8], local.Uint64())
		binary.LittleEndian.PutUint64(p[8:16], local.Uint64())
		binary.LittleEndian.PutUint64(p[16:24], local.Uint64())
		binary.LittleEndian.PutUint64(p[24:32], local.Uint64())
		p = p[32:]
	}
	for len(p) >= 8 {
		binary.LittleEndian.PutUint64(p, local.Uint64())
		p = p[8:]
	}
	if len(p) > 0 {
		var tail [8]byte
		binary.LittleEndian.PutUint64(tail[:], local.Uint64())
		copy(p, tail[:])
	}
	*r = local
}
