package storagetest

import (
	"io"
	"io/fs"
	"slices"
	"syscall"
)

// A file is an open file. It implements storage.File.
type file struct {
	*inode

	fs         *FS
	name       string
	generation int
	closed     bool
}

// do performs an operation on the file. It calls apply while holding the file system's lock,
// passing any fault that BeforeOp has injected so that apply can simulate a partial failure.
func (f *file) do(op Op, apply func(fault error) error) error {
	var err error
	modifies := slices.Contains([]string{"write", "truncate", "sync", "writeback", "startwriteback"}, op.Kind)
	if modifies && f.fs.BeforeOp != nil {
		err = f.fs.BeforeOp(op)
	}

	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.closed || f.generation != f.fs.generation {
		err = fs.ErrClosed
	} else {
		err = apply(err)
	}
	if err != nil && err != io.EOF { //nolint:errorlint // io.EOF must reach the caller unwrapped
		return &fs.PathError{Op: op.Kind, Path: f.name, Err: err}
	}
	return err
}

func (f *file) Size() (size int64, err error) {
	err = f.do(Op{Kind: "stat"}, func(error) error {
		size = int64(len(f.data))
		return nil
	})
	return size, err
}

func (f *file) ReadAt(p []byte, offset int64) (n int, err error) {
	err = f.do(Op{Kind: "read"}, func(error) error {
		n = copy(p, f.data[min(offset, int64(len(f.data))):])
		if n < len(p) {
			return io.EOF
		}
		return nil
	})
	return n, err
}

func (f *file) WriteAt(p []byte, offset int64) (n int, err error) {
	err = f.do(Op{Kind: "write", Name: f.name, Offset: offset, Data: p}, func(fault error) error {
		growth := offset + int64(len(p)) - int64(len(f.data))
		if fault == nil && growth > f.fs.freeLocked() {
			fault = syscall.ENOSPC
		}
		if fault != nil {
			p = p[:len(p)/2]
		}
		f.resize(max(int64(len(f.data)), offset+int64(len(p))))
		n = copy(f.data[offset:], p)
		f.markDirty(offset, offset+int64(n))
		return fault
	})
	return n, err
}

func (f *file) Truncate(size int64) error {
	return f.do(Op{Kind: "truncate", Name: f.name}, func(fault error) error {
		if fault == nil {
			f.resize(size)
		}
		return fault
	})
}

func (f *file) Sync() error {
	return f.do(Op{Kind: "sync", Name: f.name}, func(fault error) error {
		if fault == nil {
			f.persist()
		}
		clear(f.dirty) // even after a failure, as kernels do
		return fault
	})
}

func (f *file) WriteBack() error { return f.writeBack("writeback") }

func (f *file) StartWriteBack() error { return f.writeBack("startwriteback") }

func (f *file) writeBack(kind string) error {
	return f.do(Op{Kind: kind, Name: f.name}, func(fault error) error {
		if fault != nil {
			clear(f.dirty)
		}
		return fault
	})
}

func (f *file) Close() error {
	return f.do(Op{Kind: "close"}, func(error) error {
		f.closed = true
		return nil
	})
}
