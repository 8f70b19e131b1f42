package storage

// NoSyncFS returns the file system of the operating system, except that its fsyncs do nothing. Its
// files survive a crash of the process, but not of the machine. Unlike with [SyncNever], a [Disk]
// still makes and counts all its fsyncs, and [Faults] apply to them.
func NoSyncFS() FS { return noSyncFS{} }

type noSyncFS struct{ osFS }

func (f noSyncFS) Create(name string) (File, error) { return withoutSync(f.osFS.Create(name)) }

func (f noSyncFS) Open(name string) (File, error) { return withoutSync(f.osFS.Open(name)) }

func (noSyncFS) SyncDir(string) error { return nil }

type noSyncFile struct{ File }

func withoutSync(file File, err error) (File, error) {
	if err != nil {
		return nil, err
	}
	return noSyncFile{file}, nil
}

func (noSyncFile) Sync() error { return nil }

func (noSyncFile) WriteBack() error { return nil }

func (noSyncFile) StartWriteBack() error { return nil }
