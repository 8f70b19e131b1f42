package storage

import "golang.org/x/sys/unix"

// blockSize returns the bytes in each of the blocks that stat counts. Bsize is only the preferred size
// of a transfer, which is 256 times larger on virtiofs.
func blockSize(stat *unix.Statfs_t) uint64 { return uint64(stat.Frsize) }
