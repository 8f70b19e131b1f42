// Package bufpool pools the byte buffers that messages pass through on their way to and from the
// network.
//
// Unlike gRPC's pools, it doesn't zero a buffer before it is reused, which would cost as much as
// another copy of each message. It also has four size classes for every power of two from 1 KiB to
// 8 MiB. The default pool of grpc-go 1.86 has none between 32 KiB and 1 MiB, so there a message of
// 40 KiB pays for zeroing 1 MiB.
//
// The pool never becomes gRPC's process-wide default, because codec=proto measures that default.
package bufpool

import (
	"math/bits"
	"sync"
)

const (
	minSize = 1 << 10
	// maxSize is the capacity in bytes of the largest buffer that is pooled. Idle buffers count as
	// live memory for two garbage collections, so larger ones could make a node appear full.
	maxSize = 8 << 20
	// numClasses covers minSize and four classes for each doubling up to maxSize.
	numClasses = 1 + 4*13
)

// Pool implements gRPC's mem.BufferPool. The zero value is ready to use, and it is safe for
// concurrent use.
type Pool struct{ classes [numClasses]sync.Pool }

// Shared is the pool that all packages of a process use.
var Shared = new(Pool)

// sizeClass returns the index and the capacity of the smallest class that holds size bytes.
func sizeClass(size int) (index, capacity int) {
	last := max(size, minSize) - 1
	shift := bits.Len(uint(last)) - 3
	steps := last>>shift + 1 // 5 to 8
	return 4*(shift-8) + steps - 4, steps << shift
}

// Get returns a buffer of the given length, which the caller owns until it calls Put. The buffer
// may still hold an earlier message, so the caller must expose only bytes that it has written.
func (p *Pool) Get(length int) *[]byte {
	if length > maxSize {
		return new(make([]byte, length))
	}
	index, capacity := sizeClass(length)
	if buf, ok := p.classes[index].Get().(*[]byte); ok {
		*buf = (*buf)[:length]
		return buf
	}
	return new(make([]byte, length, capacity))
}

// Put takes ownership of a buffer. It drops one whose capacity is not that of a size class.
func (p *Pool) Put(buf *[]byte) {
	if index, capacity := sizeClass(cap(*buf)); capacity == cap(*buf) && capacity <= maxSize {
		p.classes[index].Put(buf)
	}
}
