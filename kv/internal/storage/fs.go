package storage

import (
	"errors"
	"io"
	"io/fs"
	"path/filepath"
)

// FS is the file system that a [Disk] uses. Tests substitute their own to simulate power loss. A
// Disk never makes two concurrent calls for the same name.
type FS interface {
	// Mkdir creates a directory with mode 0700. It returns fs.ErrExist if the name exists.
	Mkdir(dir string) error
	// List returns the names of the files in a directory.
	List(dir string) (names []string, err error)
	// Create creates a file with mode 0600 and opens it. It fails if the name exists.
	Create(name string) (File, error)
	// Open opens an existing file for reading and writing.
	Open(name string) (File, error)
	// Rename renames a file, replacing the target if it exists.
	Rename(from, to string) error
	// Remove removes a file.
	Remove(name string) error
	// SyncDir makes the entries of a directory durable.
	SyncDir(dir string) error
	// Free returns the number of bytes that can still be written to the file system that holds dir.
	Free(dir string) (int64, error)
	// Lock creates a file if necessary and locks it until the result is closed or the process exits.
	// It returns ErrLocked if the file is already locked.
	Lock(name string) (io.Closer, error)
}

// File is an open file in an [FS].
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	// Size returns the size of the file in bytes.
	Size() (int64, error)
	// Truncate changes the size of the file.
	Truncate(size int64) error
	// Sync makes the content and the size of the file durable.
	Sync() error
	// WriteBack writes the dirty pages of the file to the device and waits for that. It costs less than
	// Sync, but makes nothing durable. If it fails, a later Sync may succeed although data is lost.
	WriteBack() error
	// StartWriteBack is like WriteBack, but does not wait for the pages to be written. It may do nothing.
	StartWriteBack() error
}

// mkdirAll durably creates a directory and any missing parents.
func mkdirAll(fsys FS, dir string) error {
	err := fsys.Mkdir(dir)
	parent := filepath.Dir(dir)
	if errors.Is(err, fs.ErrNotExist) && parent != dir {
		if err := mkdirAll(fsys, parent); err != nil {
			return err
		}
		err = fsys.Mkdir(dir)
	}
	if errors.Is(err, fs.ErrExist) {
		// An earlier Open may have failed between Mkdir and SyncDir, so sync again. If we may not open
		// the parent, another user must have created dir. Creating the lock file will reveal whether
		// dir really is a directory.
		if err := fsys.SyncDir(parent); !errors.Is(err, fs.ErrPermission) {
			return err
		}
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(parent)
}

// withFile opens a file, calls use with the file and its size, and closes the file.
func withFile(fsys FS, path string, use func(file File, size int64) error) error {
	file, err := fsys.Open(path)
	if err != nil {
		return err
	}
	size, err := file.Size()
	if err == nil {
		err = use(file, size)
	}
	return errors.Join(err, file.Close())
}
