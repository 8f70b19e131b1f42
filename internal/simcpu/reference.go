package simcpu

// The reference work defines the standard core, so changing it changes every result with cores. It uses no
// library, no map and no allocation, whose speed changes between releases of Go far more than that of plain code.
//
// Like a node, it passes log entries through many layers that encode and decode them, and copies values
// between buffers that are not cached. Each layer has machine code of its own, because a node runs far more code
// than a core can keep decoded, and a tight loop does not slow down in step with it.

const (
	// A run is far longer than the microsecond in which the CPU clock advances.
	entriesPerRun = 3
	// Copying takes about a quarter of a run. Small values would call for less, and large ones for more.
	bytesPerRun = 48 << 10
	// warmupEntries fill the caches and train the branch predictor, so that the load does not affect a run.
	warmupEntries = 2
)

// coldMemory is too large to stay in most caches while a simulation runs. It is no part of the heap, whose size
// determines how often garbage is collected.
var coldMemory [2][16 << 20]byte

// referenceWork is a fixed amount of work that resembles a node's. Only one may be in use at a time.
type referenceWork struct {
	first  layer
	entry  entry
	offset int // in coldMemory
}

func newReferenceWork() *referenceWork {
	const minPageSize = 4096
	for i := 0; i < len(coldMemory[0]); i += minPageSize { // so that no run has a page fault
		coldMemory[0][i] = 1
		coldMemory[1][i] = 1
	}
	return &referenceWork{
		first: add64[byte](nil),
		entry: entry{term: 7, index: 100_000, key: 300, value: make([]byte, valueSize)},
	}
}

func (w *referenceWork) warmUp() {
	for range warmupEntries {
		w.first.handle(&w.entry)
	}
}

func (w *referenceWork) run() {
	for range entriesPerRun {
		w.first.handle(&w.entry)
	}
	if w.offset+bytesPerRun > len(coldMemory[0]) {
		w.offset = 0
	}
	w.offset += copy(coldMemory[0][w.offset:][:bytesPerRun], coldMemory[1][w.offset:])
}

const valueSize = 48

type entry struct {
	term, index, key uint64
	value            []byte
}

type layer interface{ handle(e *entry) }

// codecLayer encodes an entry, decodes it into its log, and passes it on. Its type parameter only makes the
// compiler generate its code again.
type codecLayer[Padding any] struct {
	_      Padding
	next   layer // nil in the last one
	wire   [128]byte
	log    [8]entry
	values [8][valueSize]byte
	count  uint
}

func (l *codecLayer[Padding]) handle(e *entry) {
	wire := l.wire[:0]
	for _, field := range [...]uint64{e.term, e.index, e.key} {
		for ; field >= 0x80; field >>= 7 {
			wire = append(wire, byte(field)|0x80)
		}
		wire = append(wire, byte(field))
	}
	wire = append(wire, e.value...)

	slot := l.count % uint(len(l.log))
	l.count++
	decoded := &l.log[slot]
	decoded.term, wire = cutVarint(wire)
	decoded.index, wire = cutVarint(wire)
	decoded.key, wire = cutVarint(wire)
	decoded.value = append(l.values[slot][:0], wire...)
	if l.next != nil {
		l.next.handle(decoded)
	}
}

// cutVarint returns the varint with which wire begins, and the bytes after it.
//
//go:noinline
func cutVarint(wire []byte) (value uint64, rest []byte) {
	for i, b := range wire {
		value |= uint64(b&0x7f) << (7 * i)
		if b < 0x80 {
			return value, wire[i+1:]
		}
	}
	return 0, nil
}

// Each of these functions puts so many layers before next, all of different types.

func add1[T any](next layer) layer  { return &codecLayer[T]{next: next} }
func add2[T any](next layer) layer  { return add1[[1]T](add1[[2]T](next)) }
func add4[T any](next layer) layer  { return add2[[1]T](add2[[2]T](next)) }
func add8[T any](next layer) layer  { return add4[[1]T](add4[[2]T](next)) }
func add16[T any](next layer) layer { return add8[[1]T](add8[[2]T](next)) }
func add32[T any](next layer) layer { return add16[[1]T](add16[[2]T](next)) }
func add64[T any](next layer) layer { return add32[[1]T](add32[[2]T](next)) }
