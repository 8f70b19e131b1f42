package storage

import "time"

// waitWrapper is the type of [Options.WrapWait].
type waitWrapper func(wait func())

func (wrap waitWrapper) call(fsync func() error) (err error) {
	wrap(func() { err = fsync() })
	return err
}

// WALSyncTime returns for how long fsyncs of the WAL have been in progress so far, without the time that
// [Options.WrapWait] has added. It is measured only with that option, and is safe for concurrent use.
func (d *Disk) WALSyncTime() time.Duration { return d.wal.syncTime.Total() }

// awaitDisk calls fsync through wrapWait, if there is one.
func (w *wal) awaitDisk(fsync func() error) error {
	if w.wrapWait == nil {
		return fsync()
	}
	return w.wrapWait.call(func() error {
		w.syncTime.Begin()
		defer w.syncTime.End()
		return fsync()
	})
}

// wrappedFS applies [Options.WrapWait] to the files that are not part of the WAL.
type wrappedFS struct {
	FS

	wrapWait waitWrapper
}

func (f wrappedFS) Create(name string) (File, error) { return f.wrap(f.FS.Create(name)) }

func (f wrappedFS) Open(name string) (File, error) { return f.wrap(f.FS.Open(name)) }

func (f wrappedFS) wrap(file File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return wrappedFile{File: file, wrapWait: f.wrapWait}, nil
}

func (f wrappedFS) SyncDir(dir string) error {
	return f.wrapWait.call(func() error { return f.FS.SyncDir(dir) })
}

type wrappedFile struct {
	File

	wrapWait waitWrapper
}

func (f wrappedFile) Sync() error { return f.wrapWait.call(f.File.Sync) }

func (f wrappedFile) WriteBack() error { return f.wrapWait.call(f.File.WriteBack) }
