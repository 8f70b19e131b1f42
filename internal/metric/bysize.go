package metric

import (
	"fmt"
	"math/bits"
	"sync/atomic"
)

// BySize divides a breakdown by the size of what was timed, so that large requests do not hide what makes small ones
// slow. It has a histogram for each [SizeClass] that occurs. All methods are safe for concurrent use.
type BySize struct {
	parts   []string
	classes [bits.UintSize]atomic.Pointer[Histogram]
}

// NewBySize returns a set of breakdowns with the named parts; see [NewBreakdown].
func NewBySize(parts ...string) *BySize { return &BySize{parts: parts} }

// SizeClass holds the sizes that round up to the same power of two. It is the exponent of that power.
type SizeClass uint8

// SizeClassOf returns the class of a size in bytes.
func SizeClassOf(size int) SizeClass { return SizeClass(bits.Len(uint(max(size, 1) - 1))) }

// Name returns the name of the class's part of a histogram, such as size_1024_write_nanos.
func (c SizeClass) Name(histogram string) string {
	return fmt.Sprintf("size_%d_%s", uint64(1)<<c, histogram)
}

// Of returns the histogram of a class. It allocates only the first time.
func (b *BySize) Of(class SizeClass) *Histogram {
	h := &b.classes[class]
	if h.Load() == nil {
		h.CompareAndSwap(nil, NewBreakdown(b.parts...))
	}
	return h.Load()
}

// Each calls f for the histogram of each class that has occurred, with its name as a part of the named histogram.
func (b *BySize) Each(histogram string, f func(name string, h *Histogram)) {
	for class := range b.classes {
		if h := b.classes[class].Load(); h != nil {
			f(SizeClass(class).Name(histogram), h)
		}
	}
}
