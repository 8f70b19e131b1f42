// Package gcpolicy says how often a raftkv node collects garbage. A simulation follows the same policy, so
// that its nodes pay as much for garbage collection as real ones.
package gcpolicy

// The headroom is the garbage that may accumulate between two collections, in addition to a quarter
// of the live heap.
const (
	minHeadroom = 32 << 20
	// MaxHeadroom is the largest headroom in bytes.
	MaxHeadroom = 256 << 20
	// headroomPerScannedByte keeps the collector's share of the CPU time small.
	headroomPerScannedByte = 16
)

// MaxGarbage returns the bytes that may be allocated before the next collection of a live heap of the
// given size in bytes. scanned is the number of bytes that may hold pointers, which is what a collection
// takes time for. Large values hold none, so a heap that consists of them is cheap to collect often, and
// gets little headroom. A small heap never gets more garbage than four times its size.
func MaxGarbage(live, scanned int64) int64 {
	headroom := min(minHeadroom+headroomPerScannedByte*scanned, MaxHeadroom)
	return min(4*live, headroom+live/4)
}
