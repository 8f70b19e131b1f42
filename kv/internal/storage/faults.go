package storage

import (
	"context"
	"sync/atomic"
	"time"

	"raftlab/internal/metric"
	"raftlab/internal/shaper"
	"raftlab/internal/timer"
)

// Faults describes a disk that misbehaves. They affect every fsync of a file or a directory, and
// [File.WriteBack] counts as one. They do not affect reads and writes, which the page cache serves.
// The zero value injects nothing.
type Faults struct {
	// Delay is added to each fsync, on top of [Options.Latency]. Concurrent fsyncs do not wait for each other.
	Delay time.Duration
	// Stall blocks each fsync until the faults are replaced.
	Stall bool
}

// SetFaults replaces the disk's faults, also for the fsyncs that are already waiting. It is safe for
// concurrent use.
func (d *Disk) SetFaults(faults Faults) { d.faultyFS.set(faults) }

// faultyFS injects Faults into another FS, delays its fsyncs and limits its bandwidth.
type faultyFS struct {
	FS

	ctx   context.Context // ends all faults for good when it is canceled
	state atomic.Pointer[faultState]

	latency *shaper.LogNormal // may be nil

	queue     *shaper.FIFO    // nil if the bandwidth is unlimited
	transfers metric.BusyTime // of queue
}

// faultState is the period in which one set of faults applies.
type faultState struct {
	Faults

	ctx context.Context // canceled at the end of the period
	end context.CancelFunc
}

func newFaultyFS(ctx context.Context, opts *Options) *faultyFS {
	f := &faultyFS{FS: opts.FS, ctx: ctx, latency: opts.Latency}
	if opts.Bandwidth > 0 {
		f.queue = shaper.NewFIFO(opts.Bandwidth, &f.transfers)
	}
	f.set(Faults{})
	return f
}

func (f *faultyFS) set(faults Faults) {
	state := &faultState{Faults: faults}
	state.ctx, state.end = context.WithCancel(f.ctx)
	if previous := f.state.Swap(state); previous != nil {
		previous.end()
	}
}

// sync calls fsync under the current faults.
func (f *faultyFS) sync(fsync func() error) error {
	f.wait() // comes first, so that a power failure in the meantime can lose the data
	return fsync()
}

// wait holds up an fsync.
func (f *faultyFS) wait() {
	start := time.Now()
	var latency time.Duration // outlasts a change of the faults
	if f.latency != nil {
		latency = f.latency.Draw()
	}
	for f.ctx.Err() == nil {
		state := f.state.Load()
		if state.Stall {
			<-state.ctx.Done()
			continue
		}
		if delay := latency + state.Delay; delay == 0 || sleep(state.ctx, delay-time.Since(start)) == nil {
			return
		}
	}
}

func sleep(ctx context.Context, d time.Duration) error {
	t := timer.New(ctx, true) // Go's timers can double a delay of 1 ms
	defer t.Close()
	return t.Wait(d)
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
