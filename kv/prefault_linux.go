package kv

import "golang.org/x/sys/unix"

// prefault asks the kernel to map all pages of a large new buffer that is about to be filled, which
// is cheaper than a page fault for each. It does not change the buffer's contents.
func prefault(buf []byte) {
	// This is only a hint. It fails before Linux 5.14, or if buf does not start at a page boundary.
	_ = unix.Madvise(buf, unix.MADV_POPULATE_WRITE)
}
