package storage

import "time"

// A limitedFile is a file on a disk with [Options.Bandwidth]. As with a page cache, a write costs
// nothing until the file is synced or written back. Its dirty pages then join the queue that all files
// share, each page once, however often it was written.
type limitedFile struct {
	File

	fs *faultyFS
	// The offsets between which the pages are dirty. A Disk writes its files sequentially, so one range
	// is enough.
	dirtyStart, dirtyEnd int64
}

func (f *limitedFile) WriteAt(p []byte, offset int64) (int, error) {
	n, err := f.File.WriteAt(p, offset)
	if isClean := f.dirtyEnd == 0; isClean {
		f.dirtyStart = offset &^ (pageSize - 1)
	}
	f.dirtyEnd = max(f.dirtyEnd, roundUpToPage(offset+int64(n)))
	return n, err
}

// exemptPreallocation keeps the zeros that follow the page of a segment's last record from using any
// emulated bandwidth. A WAL writes them only until it has segments to recycle, which takes longer than
// most measurements, so they would halve a throughput that a node in service sustains. The real file
// still gets them, because its fsyncs would otherwise be slower than those of a recycled segment.
//
// While the store grows and after a restart, a real disk therefore writes about half as much again.
func exemptPreallocation(file File, recordsEnd int64) {
	if f, ok := file.(*limitedFile); ok {
		f.dirtyEnd = min(f.dirtyEnd, roundUpToPage(recordsEnd))
	}
}

func (f *limitedFile) Sync() error { return f.sync(f.File.Sync) }

func (f *limitedFile) WriteBack() error { return f.sync(f.File.WriteBack) }

func (f *limitedFile) StartWriteBack() error {
	f.enqueueDirtyPages()
	return f.File.StartWriteBack()
}

// sync waits for the dirty pages and for all that are queued before them, and then for the
// current faults.
func (f *limitedFile) sync(fsync func() error) error {
	transferredAt := f.enqueueDirtyPages()
	// This runs during the emulated transfer, so that the real device does not add to it.
	err := fsync()
	f.fs.disk.AwaitTransfer(transferredAt)
	f.fs.disk.AwaitFsync()
	return err
}

// enqueueDirtyPages returns the time at which the device will have the pages.
func (f *limitedFile) enqueueDirtyPages() time.Time {
	size := f.dirtyEnd - f.dirtyStart
	f.dirtyStart = 0
	f.dirtyEnd = 0
	return f.fs.queue.Enqueue(size)
}
