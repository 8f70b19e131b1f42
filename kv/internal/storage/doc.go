// Package storage stores the Raft log and hard state of a node, in memory and optionally on disk.
//
// [Memory] is the log that Raft reads. It implements replica.Log, and only the Raft goroutine calls
// it. A node that has nothing but a Memory loses its log when it exits and must rejoin the cluster
// under a new ID.
//
//	log := storage.NewMemory()
//	err := log.Append(ready.Entries, ready.HardState)
//	...
//	err = log.Compact(applied - retained)
//
// [Disk] makes the log durable in a data directory, using a write-ahead log (WAL) and snapshots of
// the state machine. The WAL is only read once, by [Open], so it needs no index.
//
//	disk, err := storage.Open(storage.Options{Dir: dir, Node: 1, Load: loadSnapshot})
//	log := disk.Log()          // starts after the snapshot that was passed to Load
//	...
//	err = disk.Write(messages) // of type MsgStorageAppend; acknowledge them afterward
//	...
//	file, err := disk.CreateSnapshot()
//	defer file.Discard()
//	err = writeSnapshot(file)
//	err = file.Commit(index)
//	err = disk.Release(index)
//
// # Data directory
//
//	LOCK                           locked with flock while the directory is open
//	IDENTITY                       format version, node ID, cluster ID, incarnation and a hash of join, as JSON
//	journal-0000000001, ...        WAL segments, numbered consecutively
//	snapshot-00000000000000000123  the latest snapshot, named after its Raft index
//	*.tmp                          incomplete files and spare segments, removed by Open
//
// Every file is written under its temporary name, synced and then renamed, so it appears
// atomically. A spare is a released segment that is waiting to be recycled, because overwriting a
// file makes for a cheaper fsync than growing one.
//
// # WAL format
//
// The WAL is a sequence of segments, and new records are appended to the last one. All integers are
// little-endian, and all checksums are CRC-32C. A segment looks like this:
//
//	+--------+----------+----------+--- ... ---+------------+--- ... ---+
//	| Header | Record 0 | Record 1 |           | End record | Unused    |
//	+--------+----------+----------+--- ... ---+------------+--- ... ---+
//
// The segment header has 40 bytes:
//
//	+------------+--------------+----------+------------------+-------------+----------------+
//	| Magic (8B) | Version (4B) | CRC (4B) | Incarnation (8B) | Number (8B) | Prev size (8B) |
//	+------------+--------------+----------+------------------+-------------+----------------+
//
//	Magic        "raftlogj"
//	Version      FormatVersion
//	CRC          checksum of the other fields of the header
//	Incarnation  the random number in IDENTITY, which ties the segment to its directory
//	Number       the number in the file name
//	Prev size    the final, durable size of the previous segment, without its end record
//
// A record has a 24-byte header, followed by the payload and by zeros that pad it to a multiple of
// 8 bytes:
//
//	+----------+-------------+-------------+------------------+-----------+------------+-- ... --+
//	| CRC (4B) | Length (4B) | Synced (8B) | Payload CRC (4B) | Kind (1B) | Zeros (3B) | Payload |
//	+----------+-------------+-------------+------------------+-----------+------------+-- ... --+
//
//	CRC          checksum of the rest of the record header
//	Length       size of the payload, without padding
//	Synced       the durable size of the segment at the time the record was written
//	Payload CRC  checksum of the payload, including its padding
//	Kind         1 for a message, 2 for an end record
//
// The payload of a message record is a raftpb.Message with only the fields that must be durable:
// the hard state, entries and snapshot metadata. Record 0 repeats the hard state and the index and
// term of the last entry so far, so that replay can start at any segment.
//
// An end record has no payload. It is written after the next segment has been created and proves
// that that segment existed. It is not synced, so it may be absent.
//
// The unused space holds either preallocated zeros or, in a recycled segment, stale records. The
// CRC of a record is seeded with the CRC of the segment header and with the record's offset. A
// record is thus valid only in the place where it was written, and stale records fail their check.
//
// # Torn writes and corruption
//
// An invalid record in the last segment is either a torn write, which was never acknowledged and
// can be dropped, or corruption of acknowledged data. An intact record after it does not decide the
// question: if power fails during an fsync, any subset of the pages may have reached the disk. The
// Synced field does. If a later record shows that the invalid one had already been synced, the disk
// has lost data and Open fails. Otherwise Open truncates the segment at the invalid record.
// Pebble's WAL sync format uses the same idea.
//
// # Reading the code
//
// Start with the comment on [Disk], which explains the order of writes and the state after a crash.
// format.go encodes the format above, and wal.go and segment.go write it. scan.go and replay.go
// read it back, and recover.go reconciles it with the latest snapshot. release.go reclaims old
// segments, snapshotwriter.go keeps a snapshot from delaying the WAL, and space.go handles a full
// disk.
//
// Package storagetest simulates power loss, a killed process and I/O errors, which
// powerloss_test.go injects at every operation. recover_test.go lists the kinds of corruption.
package storage
