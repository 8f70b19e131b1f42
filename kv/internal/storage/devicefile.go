package storage

import "time"

// A deviceFile is a file of a deviceFS. As with a page cache, a write costs nothing until the file is
// synced or written back. With [Options.Bandwidth], its dirty pages then join the queue that all files
// share, each page once, however often it was written.
type deviceFile struct {
	File

	fs deviceFS
	// The offsets between which the pages are dirty. A Disk writes its files sequentially, so one range
	// is enough.
	dirtyStart, dirtyEnd int64
}

func (f *deviceFile) WriteAt(p []byte, offset int64) (int, error) {
	if f.fs.killed.Load() {
		return 0, ErrKilled
	}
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
	if f, ok := file.(*deviceFile); ok {
		f.dirtyEnd = min(f.dirtyEnd, roundUpToPage(recordsEnd))
	}
}

func (f *deviceFile) Truncate(size int64) error {
	return f.fs.unlessKilled(func() error { return f.File.Truncate(size) })
}

func (f *deviceFile) Sync() error { return f.await(File.Sync) }

func (f *deviceFile) WriteBack() error { return f.await(File.WriteBack) }

func (f *deviceFile) StartWriteBack() error {
	if f.fs.queue != nil {
		f.enqueueDirtyPages()
	}
	return f.File.StartWriteBack()
}

// await calls sync through wrapWait, if there is one.
func (f *deviceFile) await(fsync func(File) error) error {
	if f.fs.wrapWait == nil {
		return f.sync(fsync)
	}
	return f.fs.wrapWait.call(func() error { return f.sync(fsync) })
}

// sync waits for the dirty pages and for all that are queued before them, and then for the
// current faults.
func (f *deviceFile) sync(fsync func(File) error) error {
	syncFile := func() error { return fsync(f.File) }
	if f.fs.queue == nil {
		return f.fs.sync(syncFile)
	}
	transferredAt := f.enqueueDirtyPages()
	// This runs during the emulated transfer, so that the real device does not add to it.
	err := f.fs.unlessKilled(syncFile)
	f.fs.disk.AwaitTransfer(transferredAt)
	f.fs.disk.AwaitFsync()
	return err
}

// enqueueDirtyPages returns the time at which the device will have the pages.
func (f *deviceFile) enqueueDirtyPages() time.Time {
	size := f.dirtyEnd - f.dirtyStart
	f.dirtyStart = 0
	f.dirtyEnd = 0
	return f.fs.queue.Enqueue(size)
}
