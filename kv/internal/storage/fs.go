package storage

import (
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// FS is the file system below a Disk. Tests replace it to simulate power cuts. A Disk
// never makes two concurrent calls with the same name.
type FS interface {
	Mkdir(dir string) error // mode 0700; fs.ErrExist if it exists
	List(dir string) (names []string, err error)
	Create(name string) (File, error) // mode 0600; it must not exist
	Open(name string) (File, error)   // for reading and writing
	Rename(from, to string) error     // replaces an existing file
	Remove(name string) error
	// SyncDir makes the file names in a folder durable.
	SyncDir(dir string) error
	// Free returns the bytes that can still be written to the file system of a folder.
	Free(dir string) (int64, error)
	// Lock creates a file and locks it until it is closed or the process ends. It returns
	// ErrLocked if the file is already locked.
	Lock(name string) (io.Closer, error)
}

// File is an open file of an FS.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Size() (int64, error)
	Truncate(size int64) error
	Sync() error // makes the content and the size durable
}

// osFS is the operating system's file system.
type osFS struct{}

// Mkdir implements FS.
func (osFS) Mkdir(dir string) error { return os.Mkdir(dir, 0o700) }

// List implements FS.
func (osFS) List(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := make([]string, len(entries))
	for i, e := range entries {
		names[i] = e.Name()
	}
	return names, err
}

// Create implements FS.
func (osFS) Create(name string) (File, error) {
	return osOpen(name, os.O_RDWR|os.O_CREATE|os.O_EXCL)
}

// Open implements FS.
func (osFS) Open(name string) (File, error) { return osOpen(name, os.O_RDWR) }

// Rename implements FS.
func (osFS) Rename(from, to string) error { return os.Rename(from, to) }

// Remove implements FS.
func (osFS) Remove(name string) error { return os.Remove(name) }

// SyncDir implements FS.
func (osFS) SyncDir(dir string) error {
	d, err := os.Open(filepath.Clean(dir))
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// Free implements FS.
func (osFS) Free(dir string) (int64, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(dir, &s); err != nil {
		return 0, fmt.Errorf("free space of %s: %w", dir, err)
	}
	return int64(min(s.Bavail*uint64(s.Bsize), math.MaxInt64)), nil
}

// Lock implements FS with flock, which also excludes other holders in the same process.
func (osFS) Lock(name string) (io.Closer, error) {
	f, err := os.OpenFile(filepath.Clean(name), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	err = syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	if err == nil {
		return f, nil
	}
	if errors.Is(err, syscall.EWOULDBLOCK) {
		err = ErrLocked
	}
	return nil, errors.Join(fmt.Errorf("lock %s: %w", name, err), f.Close())
}

type osFile struct{ *os.File }

func osOpen(name string, flag int) (File, error) {
	f, err := os.OpenFile(filepath.Clean(name), flag, 0o600)
	if err != nil {
		return nil, err
	}
	return osFile{f}, nil
}

func (f osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// inFile opens a file, calls f and closes the file.
func inFile(fsys FS, path string, f func(file File, size int64) error) error {
	file, err := fsys.Open(path)
	if err != nil {
		return err
	}
	size, err := file.Size()
	if err == nil {
		err = f(file, size)
	}
	return errors.Join(err, file.Close())
}
