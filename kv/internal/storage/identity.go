package storage

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"time"
)

// maxIdentitySize is larger than any valid identity file.
const maxIdentitySize = 4 << 10

// identity is the content of the IDENTITY file. That file is the last one to be created in a new
// directory, so a directory without it has never been used.
type identity struct {
	Format      int    `json:"format"`
	Node        uint64 `json:"node"`    // 0 after Abandon
	Cluster     uint64 `json:"cluster"` // 0 before SetClusterID
	Incarnation uint64 `json:"incarnation"`
	CRC32C      uint32 `json:"crc32c"` // checksum of the fields above, each as a little-endian uint64

	// LeasePromise is described at Disk.LeasePromise. It has its own checksum because stored
	// files may lack the field.
	LeasePromise       time.Duration `json:"lease_promise_nanos,omitempty"`
	LeasePromiseCRC32C uint32        `json:"lease_promise_crc32c,omitempty"`

	// Join is the result of hashJoin, or 0 in a stored file that lacks the field.
	Join       uint32 `json:"join,omitempty"`
	JoinCRC32C uint32 `json:"join_crc32c,omitempty"`
}

// hashJoin returns a nonzero hash of Options.Join, which may be larger than an identity file.
func hashJoin(join string) uint32 { return crc32.Checksum([]byte(join), castagnoli) | 1 }

func (id identity) checksum() uint32 {
	var b []byte
	for _, field := range []uint64{uint64(id.Format), id.Node, id.Cluster, id.Incarnation} {
		b = binary.LittleEndian.AppendUint64(b, field)
	}
	return crc32.Checksum(b, castagnoli)
}

// optionalChecksum returns the checksum of a field that stored files may lack.
func optionalChecksum(field uint64) uint32 {
	if field == 0 {
		return 0
	}
	return crc32.Checksum(binary.LittleEndian.AppendUint64(nil, field), castagnoli)
}

// withChecksums returns id with the checksums that match its fields.
func (id identity) withChecksums() identity {
	id.CRC32C = id.checksum()
	id.LeasePromiseCRC32C = optionalChecksum(uint64(id.LeasePromise))
	id.JoinCRC32C = optionalChecksum(uint64(id.Join))
	return id
}

// ReadNodeID returns the ID of the node that owns a data directory, without locking it. It returns
// 0 for a directory that is missing, new or abandoned. A nil fsys selects the file system of the
// operating system.
func ReadNodeID(fsys FS, dir string) (uint64, error) {
	if fsys == nil {
		fsys = osFS{}
	}
	id, err := loadIdentity(fsys, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return id.Node, err
}

func loadIdentity(fsys FS, dir string) (identity, error) {
	var id identity
	var data []byte
	path := filepath.Join(dir, identityName)
	err := withFile(fsys, path, func(file File, size int64) error {
		if size > maxIdentitySize {
			return fmt.Errorf("%s is %w: it has %d bytes, expected at most %d", path, ErrCorrupt, size, maxIdentitySize)
		}
		data = make([]byte, size)
		if _, err := file.ReadAt(data, 0); err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		return nil
	})
	if err != nil {
		return id, err
	}

	if err := json.Unmarshal(data, &id); err != nil {
		return id, corruptf(path, "%w", err)
	}
	switch {
	case id.Format > FormatVersion:
		return id, fmt.Errorf("%s has format version %d, but this build supports only version %d; use a newer build",
			path, id.Format, FormatVersion)
	case id != id.withChecksums():
		return id, corruptf(path, "checksum mismatch")
	case id.Format != FormatVersion:
		return id, fmt.Errorf("%s has format version %d, but this build supports only version %d; "+
			"export the data with the older build's raftkv scan and load it into a new cluster",
			path, id.Format, FormatVersion)
	}
	return id, nil
}

// save replaces the identity file atomically and durably.
func (id identity) save(fsys FS, dir string) error {
	data, err := json.Marshal(id.withChecksums())
	if err != nil {
		return err
	}

	path := filepath.Join(dir, identityName)
	tempPath := path + tempSuffix
	file, err := fsys.Create(tempPath)
	if err != nil {
		return err
	}
	_, err = file.WriteAt(append(data, '\n'), 0)
	if err == nil {
		if err = file.Sync(); err != nil {
			err = &syncError{path: tempPath, err: err}
		}
	}
	if err = errors.Join(err, file.Close()); err == nil {
		err = fsys.Rename(tempPath, path)
	}
	if err != nil {
		_ = fsys.Remove(tempPath) // so that another attempt can create it
		return err
	}
	if err := fsys.SyncDir(dir); err != nil {
		return &syncError{path: dir, err: err}
	}
	return nil
}

// Incarnation returns the random, nonzero number that was chosen when the directory was created.
// Peers use it to detect a node that has lost its data.
func (d *Disk) Incarnation() uint64 { return d.identity.Incarnation }

// Abandon durably gives up ownership of the directory, so that a node with any ID can reuse it. The
// data stays in place until the next Open deletes it.
func (d *Disk) Abandon() error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	return identity{Format: FormatVersion}.save(d.opts.FS, d.opts.Dir)
}

// ClusterID returns the ID of the cluster that the directory belongs to, or 0 if SetClusterID has
// never been called. It is safe for concurrent use.
func (d *Disk) ClusterID() uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.Cluster
}

// SetClusterID durably records the cluster that the directory belongs to. It fails if a different
// ID has already been recorded. Like [Disk.Write], it waits while the disk is full, and any other I/O
// error is fatal. It is safe for concurrent use.
func (d *Disk) SetClusterID(clusterID uint64) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if err := d.fatalError(); err != nil {
		return err
	}

	id := d.identity
	switch {
	case clusterID == 0:
		return errors.New("storage: the cluster ID must not be 0")
	case id.Cluster == clusterID:
		return nil
	case id.Cluster != 0:
		return fmt.Errorf("%s belongs to cluster %d, not %d; choose another directory", d.opts.Dir, id.Cluster, clusterID)
	}
	id.Cluster = clusterID
	err := id.save(d.opts.FS, d.opts.Dir)
	for err != nil && d.waitForSpace(err) {
		err = id.save(d.opts.FS, d.opts.Dir)
	}
	if err != nil {
		return d.fail(fmt.Errorf("save cluster ID: %w", err))
	}
	d.stalled.Store(false)

	d.mu.Lock()
	d.identity.Cluster = clusterID
	d.mu.Unlock()
	return nil
}

// LeasePromise returns the duration that SetLeasePromise last recorded in this directory, or 0. It
// is how long the node may have promised a leader not to vote for another candidate. It is safe for
// concurrent use.
func (d *Disk) LeasePromise() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.LeasePromise
}

// SetLeasePromise durably records a new lease promise. An I/O error is not fatal: the directory
// then holds either the old promise or the new one. It is safe for concurrent use.
func (d *Disk) SetLeasePromise(promise time.Duration) error {
	return d.updateIdentity(func(id *identity) { id.LeasePromise = promise })
}

// JoinChanged reports whether the directory has recorded a list other than [Options.Join]. It is false if
// the directory has recorded none. It is safe for concurrent use.
func (d *Disk) JoinChanged() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.Join != 0 && d.identity.Join != hashJoin(d.opts.Join)
}

// HasJoin reports whether the directory has recorded any list. It is safe for concurrent use.
func (d *Disk) HasJoin() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.identity.Join != 0
}

// SaveJoin durably records [Options.Join]. It handles errors as [Disk.SetLeasePromise] does, and is safe
// for concurrent use.
func (d *Disk) SaveJoin() error {
	return d.updateIdentity(func(id *identity) { id.Join = hashJoin(d.opts.Join) })
}

// updateIdentity applies change to the identity file, and then to d.identity. It writes nothing if the
// identity stays the same.
func (d *Disk) updateIdentity(change func(*identity)) error {
	d.writeMu.Lock()
	defer d.writeMu.Unlock()
	if err := d.fatalError(); err != nil {
		return err
	}

	id := d.identity
	change(&id)
	if id == d.identity {
		return nil
	}
	if err := id.save(d.opts.FS, d.opts.Dir); err != nil {
		return wrapNoSpace(err)
	}

	d.mu.Lock()
	change(&d.identity)
	d.mu.Unlock()
	return nil
}
