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
