package storage

import (
	"context"

	"raftlab/internal/metric"
	"raftlab/internal/shaper"
)

// Faults describes a disk that misbehaves. They affect every fsync of a file or a directory, and
// [File.WriteBack] counts as one. They do not affect reads and writes, which the page cache serves.
// Their Delay comes on top of [Options.Latency].
type Faults = shaper.DiskFaults

// SetFaults replaces the disk's faults, also for the fsyncs that are already waiting. It is safe for
// concurrent use.
func (d *Disk) SetFaults(faults Faults) { d.faultyFS.disk.SetFaults(faults) }

// faultyFS injects Faults into another FS, delays its fsyncs and limits its bandwidth.
type faultyFS struct {
	FS

	disk *shaper.Disk

	queue     *shaper.FIFO    // nil if the bandwidth is unlimited
	transfers metric.BusyTime // of queue
}

// newFaultyFS returns an FS whose faults and waits end for good when ctx is canceled.
func newFaultyFS(ctx context.Context, opts *Options) *faultyFS {
	f := &faultyFS{FS: opts.FS, disk: shaper.NewDisk(ctx, opts.Latency)}
	if opts.Bandwidth > 0 {
		f.queue = shaper.NewFIFO(opts.Bandwidth, &f.transfers)
	}
	return f
}

// sync calls fsync under the current faults.
func (f *faultyFS) sync(fsync func() error) error {
	f.disk.AwaitFsync() // comes first, so that a power failure in the meantime can lose the data
	return fsync()
}

func (f *faultyFS) Create(name string) (File, error) { return f.wrap(f.FS.Create(name)) }

func (f *faultyFS) Open(name string) (File, error) { return f.wrap(f.FS.Open(name)) }

func (f *faultyFS) wrap(file File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	if f.queue != nil {
		return &limitedFile{File: file, fs: f}, nil
	}
	return faultyFile{File: file, fs: f}, nil
}

func (f *faultyFS) SyncDir(dir string) error {
	return f.sync(func() error { return f.FS.SyncDir(dir) })
}

type faultyFile struct {
	File

	fs *faultyFS
}

func (f faultyFile) Sync() error { return f.fs.sync(f.File.Sync) }

func (f faultyFile) WriteBack() error { return f.fs.sync(f.File.WriteBack) }
