//go:build !linux

package storage

import "golang.org/x/sys/unix"

// blockSize returns the bytes in each of the blocks that stat counts.
func blockSize(stat *unix.Statfs_t) uint64 { return uint64(stat.Bsize) }
