package storage

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"time"
)

const (
	lockName     = "LOCK"
	identityName = "IDENTITY"
	tempSuffix   = ".tmp"

	maxIdentity = 4 << 10 // exceeds the size of any identity
)

// FormatVersion is the version of the folder layout, of all its files, and of the entries in them.
const FormatVersion = 3

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// giveUp is the advice when a folder has lost data. An older copy does not help: it lacks
// votes and entries that other nodes rely on.
const giveUp = "remove the node, and add it again under a new id with an empty folder"

// identity is the content of the file that identifies the folder's node. It is written
// last, so a folder without it was never used.
type identity struct {
	Format      int    `json:"format"`
	Node        uint64 `json:"node"`    // 0 after Abandon
	Cluster     uint64 `json:"cluster"` // 0 until known
	Incarnation uint64 `json:"incarnation"`
	CRC32C      uint32 `json:"crc32c"` // of the fields above, as little endian u64

	// See Disk.LeasePromise. It has a checksum of its own, so that programs that don't know it can read the file.
	LeasePromise       time.Duration `json:"lease_promise_nanos,omitempty"`
	LeasePromiseCRC32C uint32        `json:"lease_promise_crc32c,omitempty"`
}

func (i identity) leasePromiseChecksum() uint32 {
	if i.LeasePromise == 0 {
		return 0
	}
	return crc32.Checksum(binary.LittleEndian.AppendUint64(nil, uint64(i.LeasePromise)), castagnoli)
}

func (i identity) checksum() uint32 {
	var b []byte
	for _, v := range []uint64{uint64(i.Format), i.Node, i.Cluster, i.Incarnation} {
		b = binary.LittleEndian.AppendUint64(b, v)
	}
	return crc32.Checksum(b, castagnoli)
}

// ReadNodeID returns the id of the node that a data folder belongs to, or 0 for a new or abandoned folder.
func ReadNodeID(fsys FS, dir string) (uint64, error) {
	if fsys == nil {
		fsys = osFS{}
	}
	i, err := loadIdentity(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return i.Node, err
}

func loadIdentity(fsys FS, dir string) (identity, error) {
	var i identity
	var data []byte
	path := filepath.Join(dir, identityName)
	err := inFile(fsys, path, func(f File, size int64) error {
		if size > maxIdentity {
			return fmt.Errorf("%s is %w: %d bytes, at most %d expected", path, ErrCorrupt, size, maxIdentity)
		}
		data = make([]byte, size)
		if _, err := f.ReadAt(data, 0); err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	})
	if err != nil {
		return i, err
	}
	if err := json.Unmarshal(data, &i); err != nil {
		return i, fmt.Errorf("%s is %w: %w: %s", path, ErrCorrupt, err, giveUp)
	}
	switch {
	case i.Format > FormatVersion:
		return i, fmt.Errorf("%s has format %d, this program knows up to %d: use a newer program", path, i.Format, FormatVersion)
	case i.CRC32C != i.checksum() || i.LeasePromiseCRC32C != i.leasePromiseChecksum():
		return i, fmt.Errorf("%s is %w: checksum mismatch: %s", path, ErrCorrupt, giveUp)
	case i.Format != FormatVersion:
		return i, fmt.Errorf("%s has format %d, this program knows only %d: "+
			"save the data by raftkv scan of the older program, and load it into a new cluster", path, i.Format, FormatVersion)
	}
	return i, nil
}

// save replaces the file atomically.
func (i identity) save(fsys FS, dir string) error {
	i.CRC32C = i.checksum()
	i.LeasePromiseCRC32C = i.leasePromiseChecksum()
	data, err := json.Marshal(i)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, identityName)
	f, err := fsys.Create(path + tempSuffix)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(append(data, '\n'), 0)
	if err == nil {
		err = f.Sync()
	}
	if err := errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("%s: %w", path+tempSuffix, err)
	}
	if err := fsys.Rename(path+tempSuffix, path); err != nil {
		return err
	}
	return fsys.SyncDir(dir)
}

// Abandon leaves the folder to any node. The next Open deletes the data.
func (d *Disk) Abandon() error {
	d.write.Lock()
	defer d.write.Unlock()
	return identity{Format: FormatVersion}.save(d.o.FS, d.o.Dir)
}

// SetClusterID durably records the cluster of the folder. The id can't be changed later.
func (d *Disk) SetClusterID(id uint64) error {
	d.write.Lock()
	defer d.write.Unlock()
	if err := d.failed(); err != nil {
		return err
	}
	i := d.identity
	switch {
	case id == 0:
		return errors.New("cluster id 0")
	case i.Cluster == id:
		return nil
	case i.Cluster != 0:
		return fmt.Errorf("%s belongs to cluster %d, not %d: choose another folder", d.o.Dir, i.Cluster, id)
	}
	i.Cluster = id
	if err := i.save(d.o.FS, d.o.Dir); err != nil {
		return d.fail(fmt.Errorf("cluster id: %w", err))
	}
	d.mu.Lock()
	d.identity.Cluster = id
	d.mu.Unlock()
	return nil
}

// LeasePromise returns the duration that SetLeasePromise last recorded in this directory, or 0. It is how long the
// node may have promised a leader not to vote for another.
func (d *Disk) LeasePromise() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.LeasePromise
}

// SetLeasePromise durably records a new promise. An error is not fatal: the directory then holds either the old
// promise or the new one. It is safe for concurrent use.
func (d *Disk) SetLeasePromise(promise time.Duration) error {
	d.write.Lock()
	defer d.write.Unlock()
	if err := d.failed(); err != nil {
		return err
	}
	i := d.identity
	i.LeasePromise = promise
	if err := i.save(d.o.FS, d.o.Dir); err != nil {
		return noSpace(err)
	}
	d.mu.Lock()
	d.identity.LeasePromise = promise
	d.mu.Unlock()
	return nil
}
