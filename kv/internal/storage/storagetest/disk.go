// Package storagetest is a file system in memory that loses power, kills its process or
// fails at an operation of the test's choice.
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
	"syscall"

	"raftlab/kv/internal/storage"
)

// sector is the size that a disk writes as a whole.
const sector = 512

// Op is an operation that changes something or makes it durable.
type Op struct {
	Kind   string // mkdir, create, write, truncate, sync, rename, remove, syncdir or lock
	Name   string
	Offset int64
	Data   []byte // to be written; it must not be kept
}

func (o Op) String() string {
	if o.Kind == "write" {
		return fmt.Sprintf("write %s [%d, %d)", o.Name, o.Offset, o.Offset+int64(len(o.Data)))
	}
	return o.Kind + " " + o.Name
}

// FS is a storage.FS with its durable content apart from the visible one. It is harsher
// than real ones: nothing is durable before a sync, not even names; sectors and names
// survive in any combination, and lost sectors of a file that grew are zeros.
type FS struct {
	// BeforeOp, if set, is called before each operation, in its goroutine. An error makes the
	// operation fail: half of a write is done, and a sync makes nothing durable but takes
	// everything for clean, as kernels do. It may call Crash, but no operation.
	BeforeOp func(Op) error

	mu      sync.Mutex
	size    int64             // of the file system; 0 means unlimited
	names   map[string]*inode // by path
	durable map[string]*inode // the names that a power cut leaves
	locks   map[string]bool
	life    int // grows by Kill: older files are of a dead process
}

// An inode is a folder, or the content of a file.
type inode struct {
	dir   bool
	data  []byte
	safe  []byte         // durable
	dirty map[int64]bool // sectors of data that the next sync writes
}

func newFile(data []byte) *inode {
	return &inode{data: data, safe: slices.Clone(data), dirty: map[int64]bool{}}
}

// New returns an empty file system. Its root is there and durable.
func New() *FS {
	root := &inode{dir: true}
	return &FS{
		names: map[string]*inode{"/": root, ".": root}, durable: map[string]*inode{"/": root, ".": root},
		locks: map[string]bool{},
	}
}

// SetCapacity limits the sum of all file sizes, in bytes. Writes beyond it fail halfway with
// ENOSPC. 0 means unlimited.
func (d *FS) SetCapacity(size int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.size = size
}

// Free implements storage.FS.
func (d *FS) Free(string) (int64, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.free(), nil
}

func (d *FS) free() int64 {
	if d.size == 0 {
		return math.MaxInt64
	}
	free := d.size
	for _, n := range d.names {
		free -= int64(len(n.data))
	}
	return max(0, free)
}

// Kill ends the process: its open files and locks are gone, its writes are not.
func (d *FS) Kill() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.life++
	clear(d.locks)
}

// Crash returns the disk after a power cut at this moment: with all durable parts, and
// each other part with a probability of percent. The Disk itself goes on.
func (d *FS) Crash(percent int, rng *rand.Rand) *FS {
	d.mu.Lock()
	defer d.mu.Unlock()
	keep := func() bool { return percent >= 100 || percent > 0 && rng.IntN(100) < percent }
	c := New()
	all := maps.Clone(d.durable)
	maps.Copy(all, d.names)
	for _, name := range slices.Sorted(maps.Keys(all)) { // folders before their content
		n := d.durable[name]
		if now := d.names[name]; now != n && keep() {
			n = now
		}
		if n != nil && c.names[name] == nil && c.names[filepath.Dir(name)] != nil {
			c.names[name] = n.crash(percent, keep, rng)
		}
	}
	c.durable = maps.Clone(c.names)
	return c
}

func (n *inode) crash(percent int, keep func() bool, rng *rand.Rand) *inode {
	if n.dir {
		return n
	}
	size, now := len(n.safe), len(n.data)
	switch {
	case percent >= 100:
		size = now
	case percent > 0 && size != now:
		size = []int{size, now, min(size, now) + rng.IntN(max(size, now)-min(size, now)+1)}[rng.IntN(3)]
	}
	data := make([]byte, size)
	copy(data, n.safe)
	for _, at := range slices.Sorted(maps.Keys(n.dirty)) {
		if keep() && at < int64(min(size, now)) {
			copy(data[at:min(at+sector, int64(size))], n.data[at:])
		}
	}
	return newFile(data)
}

// ModifyFile changes the content of a file, durably, as bit rot does.
func (d *FS) ModifyFile(name string, f func([]byte) []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[filepath.Clean(name)]
	if n == nil {
		return fs.ErrNotExist
	}
	*n = *newFile(f(slices.Clone(n.data)))
	return nil
}

// WriteFile creates a file, durably.
func (d *FS) WriteFile(name string, data []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	name = filepath.Clean(name)
	if d.names[filepath.Dir(name)] == nil {
		return fs.ErrNotExist
	}
	n := newFile(data)
	d.names[name], d.durable[name] = n, n
	return nil
}

// do does an operation on a name, whose folder must exist.
func (d *FS) do(kind, name string, f func(name string) error) error {
	var err error
	if d.BeforeOp != nil {
		err = d.BeforeOp(Op{Kind: kind, Name: name})
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	switch clean := filepath.Clean(name); {
	case err != nil:
	case d.names[filepath.Dir(clean)] == nil:
		err = fs.ErrNotExist
	default:
		err = f(clean)
	}
	if err != nil {
		return &fs.PathError{Op: kind, Path: name, Err: err}
	}
	return nil
}

func (d *FS) create(kind, name string, n *inode) error {
	return d.do(kind, name, func(name string) error {
		if d.names[name] != nil {
			return fs.ErrExist
		}
		d.names[name] = n
		return nil
	})
}

// Mkdir implements storage.FS.
func (d *FS) Mkdir(name string) error { return d.create("mkdir", name, &inode{dir: true}) }

// List implements storage.FS.
func (d *FS) List(name string) (names []string, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if n := d.names[filepath.Clean(name)]; n == nil || !n.dir {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	for path := range d.names {
		if filepath.Dir(path) == filepath.Clean(name) {
			names = append(names, filepath.Base(path))
		}
	}
	slices.Sort(names)
	return names, nil
}

// Create implements storage.FS.
func (d *FS) Create(name string) (storage.File, error) {
	if err := d.create("create", name, newFile(nil)); err != nil {
		return nil, err
	}
	return d.Open(name)
}

// Open implements storage.FS.
func (d *FS) Open(name string) (storage.File, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	n := d.names[filepath.Clean(name)]
	if n == nil || n.dir {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return &file{inode: n, d: d, name: name, life: d.life}, nil
}

// Rename implements storage.FS, within one folder.
func (d *FS) Rename(from, to string) error {
	return d.do("rename", from, func(from string) error {
		if d.names[from] == nil {
			return fs.ErrNotExist
		}
		d.names[filepath.Clean(to)] = d.names[from]
		delete(d.names, from)
		return nil
	})
}

// Remove implements storage.FS.
func (d *FS) Remove(name string) error {
	return d.do("remove", name, func(name string) error {
		if d.names[name] == nil {
			return fs.ErrNotExist
		}
		delete(d.names, name)
		return nil
	})
}

// SyncDir implements storage.FS.
func (d *FS) SyncDir(name string) error {
	return d.do("syncdir", name, func(dir string) error {
		if d.names[dir] == nil {
			return fs.ErrNotExist
		}
		inside := func(path string, _ *inode) bool { return filepath.Dir(path) == dir }
		maps.DeleteFunc(d.durable, inside)
		for path, n := range d.names {
			if inside(path, n) {
				d.durable[path] = n
			}
		}
		return nil
	})
}

// Lock implements storage.FS.
func (d *FS) Lock(name string) (io.Closer, error) {
	l := &lock{d: d, name: name}
	return l, d.do("lock", name, func(name string) error {
		if d.locks[l.name] {
			return storage.ErrLocked
		}
		if d.names[name] == nil {
			d.names[name] = newFile(nil)
		}
		d.locks[l.name], l.life = true, d.life
		return nil
	})
}

type lock struct {
	d    *FS
	name string
	life int
}

func (l *lock) Close() error {
	l.d.mu.Lock()
	defer l.d.mu.Unlock()
	if l.life == l.d.life {
		delete(l.d.locks, l.name)
	}
	return nil
}

// file is an open file.
type file struct {
	*inode

	d      *FS
	name   string
	life   int
	closed bool
}

// do does an operation. Only f decides what a fault of Before means.
func (f *file) do(o Op, act func(fault error) error) error {
	var err error
	if f.d.BeforeOp != nil && slices.Contains([]string{"write", "truncate", "sync"}, o.Kind) {
		err = f.d.BeforeOp(o)
	}
	f.d.mu.Lock()
	defer f.d.mu.Unlock()
	if f.closed || f.life != f.d.life {
		err = fs.ErrClosed
	} else {
		err = act(err)
	}
	if err != nil && err != io.EOF { //nolint:errorlint // a reader must see io.EOF itself
		return &fs.PathError{Op: o.Kind, Path: f.name, Err: err}
	}
	return err
}

func (f *file) Size() (size int64, err error) {
	err = f.do(Op{Kind: "stat"}, func(error) error { size = int64(len(f.data)); return nil })
	return size, err
}

func (f *file) ReadAt(p []byte, at int64) (n int, err error) {
	err = f.do(Op{Kind: "read"}, func(error) error {
		n = copy(p, f.data[min(at, int64(len(f.data))):])
		if n < len(p) {
			return io.EOF
		}
		return nil
	})
	return n, err
}

func (f *file) WriteAt(p []byte, at int64) (n int, err error) {
	err = f.do(Op{Kind: "write", Name: f.name, Offset: at, Data: p}, func(fault error) error {
		if fault == nil && at+int64(len(p))-int64(len(f.data)) > f.d.free() {
			fault = syscall.ENOSPC
		}
		if fault != nil {
			p = p[:len(p)/2]
		}
		f.resize(max(int64(len(f.data)), at+int64(len(p))))
		n = copy(f.data[at:], p)
		f.touch(at, at+int64(n))
		return fault
	})
	return n, err
}

func (n *inode) touch(from, to int64) {
	for at := from / sector * sector; at < to; at += sector {
		n.dirty[at] = true
	}
}

// resize changes the length. What it grows by is zeros.
func (n *inode) resize(size int64) {
	if old := int64(len(n.data)); size > old {
		n.data = append(n.data, make([]byte, size-old)...)
		n.touch(old, size)
	}
	n.data = n.data[:size]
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
			size := int64(len(f.data))
			f.safe = append(f.safe, make([]byte, max(0, size-int64(len(f.safe))))...)[:size]
			for at := range f.dirty {
				if at < size {
					copy(f.safe[at:min(at+sector, size)], f.data[at:])
				}
			}
		}
		clear(f.dirty)
		return fault
	})
}

func (f *file) Close() error {
	return f.do(Op{Kind: "close"}, func(error) error { f.closed = true; return nil })
}
