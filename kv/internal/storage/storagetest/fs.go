// Package storagetest provides an in-memory file system that can simulate power loss, a killed
// process, a full disk and I/O errors at any operation.
//
//	fsys := storagetest.New()
//	disk, err := storage.Open(storage.Options{Dir: "/data", FS: fsys, Node: 1})
//	...
//	afterPowerLoss := fsys.Crash(50, rng) // keeps about half of what was not synced
package storagetest

import (
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"

	"raftlab/kv/internal/storage"
)

// Op describes an operation that modifies the file system or makes part of it durable.
type Op struct {
	// Kind is one of mkdir, create, write, truncate, writeback, startwriteback, sync, rename, remove,
	// syncdir and lock.
	Kind string
	// Name is the path of the file or directory. For a rename, it is the old path.
	Name string
	// Offset is the position of a write.
	Offset int64
	// Data is the content of a write. It must not be retained.
	Data []byte
}

// String describes the operation for test failures.
func (op Op) String() string {
	if op.Kind == "write" {
		return fmt.Sprintf("write %s [%d, %d)", op.Name, op.Offset, op.Offset+int64(len(op.Data)))
	}
	return op.Kind + " " + op.Name
}

// FS is a [storage.FS] that tracks durable content separately from visible content. It is safe for
// concurrent use.
//
// It guarantees less than real file systems do. Nothing is durable before it is synced, not even a
// file name. Unsynced sectors and names survive a power loss in any combination, and the lost
// sectors of a file that grew read as zeros.
type FS struct {
	// BeforeOp, if set, is called before each operation, on the goroutine that performs it. It may
	// call Crash but must not perform operations itself.
	//
	// If it returns an error, the operation fails. A failed write still writes half of its data. A
	// failed sync or writeback makes nothing durable but marks all sectors as clean, as kernels do.
	BeforeOp func(Op) error

	mu         sync.Mutex
	capacity   int64             // in bytes; 0 means unlimited
	names      map[string]*inode // the visible files and directories, by path
	durable    map[string]*inode // the ones that are certain to survive a power loss
	locks      map[string]bool
	generation int // incremented by Kill, which invalidates older files and locks
}

// New returns an empty file system of unlimited capacity, with a durable root directory.
func New() *FS {
	root := &inode{isDir: true}
	return &FS{
		names:   map[string]*inode{"/": root, ".": root},
		durable: map[string]*inode{"/": root, ".": root},
		locks:   map[string]bool{},
	}
}

// SetCapacity limits the total size of all files to the given number of bytes, where 0 means
// unlimited. A write that exceeds the limit writes half of its data and fails with ENOSPC.
func (f *FS) SetCapacity(capacity int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.capacity = capacity
}

// Kill simulates the death of the process. Its open files become invalid and its locks are
// released, but everything that it wrote remains visible.
func (f *FS) Kill() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.generation++
	clear(f.locks)
}

// Crash returns a copy of the file system as it might look after a power loss at this moment.
// Everything durable survives, and each unsynced sector or name survives with a probability of
// survivalPercent. rng may be nil if that is 0 or 100. f itself is not affected.
func (f *FS) Crash(survivalPercent int, rng *rand.Rand) *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	loss := powerLoss{survivalPercent: survivalPercent, rng: rng}
	crashed := New()

	all := maps.Clone(f.durable)
	maps.Copy(all, f.names)
	for _, name := range slices.Sorted(maps.Keys(all)) { // directories sort before their content
		node := f.durable[name]
		if visible := f.names[name]; visible != node && loss.survives() {
			node = visible
		}
		hasParent := crashed.names[filepath.Dir(name)] != nil
		if node != nil && crashed.names[name] == nil && hasParent {
			crashed.names[name] = node.crash(loss)
		}
	}
	crashed.durable = maps.Clone(crashed.names)
	return crashed
}

// ModifyFile durably replaces the content of a file with the result of modify, which receives a
// copy of the current content. It simulates corruption and does not call BeforeOp.
func (f *FS) ModifyFile(name string, modify func([]byte) []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	node := f.names[filepath.Clean(name)]
	if node == nil {
		return fs.ErrNotExist
	}
	*node = *newFileInode(modify(slices.Clone(node.data)))
	return nil
}

// WriteFile durably creates or replaces a file. It retains data and does not call BeforeOp.
func (f *FS) WriteFile(name string, data []byte) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	name = filepath.Clean(name)
	if f.names[filepath.Dir(name)] == nil {
		return fs.ErrNotExist
	}
	node := newFileInode(data)
	f.names[name] = node
	f.durable[name] = node
	return nil
}

// Free implements [storage.FS].
func (f *FS) Free(string) (int64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.freeLocked(), nil
}

func (f *FS) freeLocked() int64 {
	if f.capacity == 0 {
		return math.MaxInt64
	}
	free := f.capacity
	for _, node := range f.names {
		free -= int64(len(node.data))
	}
	return max(0, free)
}

// do performs an operation on a path. It calls BeforeOp, checks that the parent directory exists,
// and then calls apply with the cleaned path while holding f.mu.
func (f *FS) do(kind, name string, apply func(path string) error) error {
	var err error
	if f.BeforeOp != nil {
		err = f.BeforeOp(Op{Kind: kind, Name: name})
	}

	f.mu.Lock()
	defer f.mu.Unlock()
	switch path := filepath.Clean(name); {
	case err != nil:
	case f.names[filepath.Dir(path)] == nil:
		err = fs.ErrNotExist
	default:
		err = apply(path)
	}
	if err != nil {
		return &fs.PathError{Op: kind, Path: name, Err: err}
	}
	return nil
}

func (f *FS) create(kind, name string, node *inode) error {
	return f.do(kind, name, func(path string) error {
		if f.names[path] != nil {
			return fs.ErrExist
		}
		f.names[path] = node
		return nil
	})
}

// Mkdir implements [storage.FS].
func (f *FS) Mkdir(dir string) error { return f.create("mkdir", dir, &inode{isDir: true}) }

// List implements [storage.FS].
func (f *FS) List(dir string) (names []string, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if node := f.names[filepath.Clean(dir)]; node == nil || !node.isDir {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: fs.ErrNotExist}
	}
	for path := range f.names {
		if filepath.Dir(path) == filepath.Clean(dir) {
			names = append(names, filepath.Base(path))
		}
	}
	slices.Sort(names)
	return names, nil
}

// Create implements [storage.FS].
func (f *FS) Create(name string) (storage.File, error) {
	if err := f.create("create", name, newFileInode(nil)); err != nil {
		return nil, err
	}
	return f.Open(name)
}

// Open implements [storage.FS].
func (f *FS) Open(name string) (storage.File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	node := f.names[filepath.Clean(name)]
	if node == nil || node.isDir {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return &file{inode: node, fs: f, name: name, generation: f.generation}, nil
}

// Rename implements [storage.FS]. Both paths must be in the same directory.
func (f *FS) Rename(from, to string) error {
	return f.do("rename", from, func(path string) error {
		if f.names[path] == nil {
			return fs.ErrNotExist
		}
		f.names[filepath.Clean(to)] = f.names[path]
		delete(f.names, path)
		return nil
	})
}

// Remove implements [storage.FS].
func (f *FS) Remove(name string) error {
	return f.do("remove", name, func(path string) error {
		if f.names[path] == nil {
			return fs.ErrNotExist
		}
		delete(f.names, path)
		return nil
	})
}

// SyncDir implements [storage.FS].
func (f *FS) SyncDir(name string) error {
	return f.do("syncdir", name, func(dir string) error {
		if f.names[dir] == nil {
			return fs.ErrNotExist
		}
		isInDir := func(path string, _ *inode) bool { return filepath.Dir(path) == dir }
		maps.DeleteFunc(f.durable, isInDir)
		for path, node := range f.names {
			if isInDir(path, node) {
				f.durable[path] = node
			}
		}
		return nil
	})
}

// Lock implements [storage.FS].
func (f *FS) Lock(name string) (io.Closer, error) {
	lock := &fileLock{fs: f, name: name}
	return lock, f.do("lock", name, func(path string) error {
		if f.locks[name] {
			return storage.ErrLocked
		}
		if f.names[path] == nil {
			f.names[path] = newFileInode(nil)
		}
		f.locks[name] = true
		lock.generation = f.generation
		return nil
	})
}

type fileLock struct {
	fs         *FS
	name       string
	generation int
}

func (l *fileLock) Close() error {
	l.fs.mu.Lock()
	defer l.fs.mu.Unlock()
	if l.generation == l.fs.generation {
		delete(l.fs.locks, l.name)
	}
	return nil
}
