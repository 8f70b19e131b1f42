// Package storage keeps the raft log and hard state of a node, in memory or on disk.
//
// [Memory] is the log that raft reads. It implements Log of package kv/internal/replica, and the
// raft goroutine is its only caller. Without a Disk, a node that stops loses its log and
// must rejoin with a new id.
//
//	log := storage.NewMemory()
//	err := log.Append(ready.Entries, ready.HardState)
//	...
//	err = log.Compact(applied - keep)
//
// [Disk] makes the log durable in a data folder. The folder holds a journal, snapshots of
// the state machine, and the identity of the node. Only Open reads the journal, so it has
// no index.
//
//	disk, err := storage.Open(storage.Options{Dir: dir, Node: 1, Load: func(data io.Reader) ...})
//	log := disk.Log()                    // continues after the state that Load got
//	...
//	err = disk.Write(messages)           // of type MsgStorageAppend; acknowledge them afterwards
//	...
//	err = disk.SaveSnapshot(meta, func(w io.Writer) error { ... })
//	err = disk.Release(meta.GetIndex())
//
// # Reading the code
//
// Start with Disk (disk.go). It explains the order of writes and the state after a crash;
// the rest follows from that. format.go defines the format of the journal, journal.go
// writes it, and replay.go reads it and distinguishes its end from damage. recover.go
// combines the journal with the snapshots.
//
// Package storagetest simulates a disk that loses power, a process that is killed, and
// operations that fail (powerloss_test.go). recover_test.go lists the kinds of damage.
package storage
