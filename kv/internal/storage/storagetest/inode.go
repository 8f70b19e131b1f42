package storagetest

import (
	"maps"
	"math/rand/v2"
	"slices"
)

// sectorSize is the number of bytes that the simulated disk writes atomically.
const sectorSize = 512

// An inode is a directory or the content of a file.
type inode struct {
	isDir   bool
	data    []byte         // the visible content
	durable []byte         // the content as of the last successful sync
	dirty   map[int64]bool // offsets of the sectors that the next sync writes
}

func newFileInode(data []byte) *inode {
	return &inode{data: data, durable: slices.Clone(data), dirty: map[int64]bool{}}
}

// markDirty marks the sectors that overlap the range [start, end).
func (n *inode) markDirty(start, end int64) {
	for offset := start / sectorSize * sectorSize; offset < end; offset += sectorSize {
		n.dirty[offset] = true
	}
}

// resize truncates the file or extends it with zeros.
func (n *inode) resize(size int64) {
	if oldSize := int64(len(n.data)); size > oldSize {
		n.data = append(n.data, make([]byte, size-oldSize)...)
		n.markDirty(oldSize, size)
	}
	n.data = n.data[:size]
}

// persist makes the size of the file and its dirty sectors durable.
func (n *inode) persist() {
	size := int64(len(n.data))
	growth := max(0, size-int64(len(n.durable)))
	n.durable = append(n.durable, make([]byte, growth)...)[:size]
	for offset := range n.dirty {
		if offset < size {
			copy(n.durable[offset:min(offset+sectorSize, size)], n.data[offset:])
		}
	}
}

// A powerLoss decides which unsynced changes reach the disk.
type powerLoss struct {
	survivalPercent int
	rng             *rand.Rand
}

// survives reports whether the next unsynced change reaches the disk.
func (p powerLoss) survives() bool {
	if p.survivalPercent >= 100 {
		return true
	}
	return p.survivalPercent > 0 && p.rng.IntN(100) < p.survivalPercent
}

// fileSize returns the size of a file after the power loss: its durable size, its visible size, or
// any size in between.
func (p powerLoss) fileSize(durable, visible int) int {
	switch {
	case p.survivalPercent >= 100:
		return visible
	case p.survivalPercent <= 0 || durable == visible:
		return durable
	}
	low := min(durable, visible)
	high := max(durable, visible)
	between := low + p.rng.IntN(high-low+1)
	return []int{durable, visible, between}[p.rng.IntN(3)]
}

// crash returns the inode as it is found after a power loss.
func (n *inode) crash(loss powerLoss) *inode {
	if n.isDir {
		return n
	}
	size := loss.fileSize(len(n.durable), len(n.data))
	data := make([]byte, size)
	copy(data, n.durable)
	for _, offset := range slices.Sorted(maps.Keys(n.dirty)) {
		if loss.survives() && offset < int64(min(size, len(n.data))) {
			copy(data[offset:min(offset+sectorSize, int64(size))], n.data[offset:])
		}
	}
	return newFileInode(data)
}
