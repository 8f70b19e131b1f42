package storage

import "sync/atomic"

// Kill leaves the data directory as SIGKILL would leave it now. What has been written stays, even if
// it has not been synced, because the page cache outlives a process. Nothing changes afterward, not
// even through a call that is in flight: such calls and all later ones fail with [ErrKilled].
//
// The caller must still call [Disk.Close] to unlock the directory. Kill is safe for concurrent use.
func (d *Disk) Kill() {
	d.mu.Lock()
	if d.err == nil {
		d.err = ErrKilled
	}
	d.mu.Unlock()
	d.killed.Store(true)
	d.cancelWaits()
}

// killableFS rejects all changes to another FS once killed is set.
type killableFS struct {
	FS

	killed *atomic.Bool
}

func (f killableFS) Create(name string) (File, error) {
	if f.killed.Load() {
		return nil, ErrKilled
	}
	return f.wrap(f.FS.Create(name))
}

func (f killableFS) Open(name string) (File, error) { return f.wrap(f.FS.Open(name)) }

func (f killableFS) wrap(file File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return killableFile{File: file, killed: f.killed}, nil
}

func (f killableFS) Rename(from, to string) error {
	if f.killed.Load() {
		return ErrKilled
	}
	return f.FS.Rename(from, to)
}

func (f killableFS) Remove(name string) error {
	if f.killed.Load() {
		return ErrKilled
	}
	return f.FS.Remove(name)
}

func (f killableFS) SyncDir(dir string) error {
	if f.killed.Load() {
		return ErrKilled
	}
	return f.FS.SyncDir(dir)
}

type killableFile struct {
	File

	killed *atomic.Bool
}

func (f killableFile) WriteAt(p []byte, offset int64) (int, error) {
	if f.killed.Load() {
		return 0, ErrKilled
	}
	return f.File.WriteAt(p, offset)
}

func (f killableFile) Truncate(size int64) error {
	if f.killed.Load() {
		return ErrKilled
	}
	return f.File.Truncate(size)
}

func (f killableFile) Sync() error {
	if f.killed.Load() {
		return ErrKilled
	}
	return f.File.Sync()
}
