package storage_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
)

const (
	segmentPrefix = "journal-"
	kindMessage   = 1

	replaceNodeAdvice = "; remove the node from the cluster and add it again with a new ID and an empty data directory"
	writeAccessAdvice = "; give this user write access, or choose another directory"
)

// A testDir is a data directory on a simulated file system. No Disk has it open.
type testDir struct {
	t    testing.TB
	fs   *storagetest.FS
	opts storage.Options
	log  bytes.Buffer
}

func newTestDir(t testing.TB) *testDir {
	f := &testDir{t: t, fs: storagetest.New()}
	handler := slog.NewTextHandler(&f.log, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})
	f.opts = storage.Options{
		Dir:         "/d",
		FS:          f.fs,
		Node:        2,
		Load:        loadState,
		SegmentSize: 64 << 10,
		Logger:      slog.New(handler),
	}
	return f
}

// failOps makes the operations of a kind fail if their path begins with prefix.
func (f *testDir) failOps(kind, prefix string, err error) {
	f.fs.BeforeOp = func(op storagetest.Op) error {
		if op.Kind == kind && strings.HasPrefix(op.Name, prefix) {
			return err
		}
		return nil
	}
}

// failOnce makes the next operation of a kind fail.
func (f *testDir) failOnce(kind string, err error) {
	f.fs.BeforeOp = func(op storagetest.Op) error {
		if op.Kind != kind {
			return nil
		}
		f.fs.BeforeOp = nil
		return err
	}
}

// opsOf returns the operations with which action modifies or syncs the file system.
func (f *testDir) opsOf(action func()) (ops []string) {
	f.fs.BeforeOp = func(op storagetest.Op) error {
		ops = append(ops, op.String())
		return nil
	}
	action()
	f.fs.BeforeOp = nil
	return ops
}

func (f *testDir) withDisk(use func(d *storage.Disk)) {
	f.t.Helper()
	d := open(f.t, f.opts)
	use(d)
	require.NoError(f.t, d.Close())
}

// oneSegment returns a directory with one segment. Its first record is at offset 40 and has 32
// bytes. Three records with one entry each follow at 72, 120 and 160, and the last one ends at 200.
func oneSegment(t testing.TB) *testDir {
	f := newTestDir(t)
	f.withDisk(func(d *storage.Disk) {
		write(t, d, appendMessage(1, 1, 1, 1, 1, 0))
		write(t, d, appendMessage(2, 1, 1, 0, 0, 0))
		write(t, d, appendMessage(3, 1, 1, 0, 0, 0))
	})
	return f
}

// threeSegments returns a directory with three segments that hold one entry each, in records of 48,
// 40 and 40 bytes.
func threeSegments(t testing.TB) *testDir {
	f := newTestDir(t)
	f.opts.SegmentSize = 100
	f.withDisk(func(d *storage.Disk) {
		for i := range uint64(3) {
			write(t, d, appendMessage(i+1, 1, 1, 1, 1, 0))
		}
	})
	return f
}

// withSnapshot returns a directory with a snapshot at index 3 and entries up to index 4.
func withSnapshot(t testing.TB) *testDir {
	f := newTestDir(t)
	f.withDisk(func(d *storage.Disk) {
		write(t, d, appendMessage(1, 4, 1, 1, 1, 3))
		saveSnapshot(t, d, 3, 1, "state at 3")
	})
	return f
}

func (f *testDir) path(name string) string { return filepath.Join(f.opts.Dir, name) }

func (f *testDir) modify(name string, modify func([]byte) []byte) {
	f.t.Helper()
	require.NoError(f.t, f.fs.ModifyFile(f.path(name), modify))
}

// appendIntactRecord appends a record that only a bug can have written, since its checksums match.
func (f *testDir) appendIntactRecord(name string, kind byte, syncedSize int64, m *raftpb.Message) {
	f.t.Helper()
	segment, err := storage.AppendIntactRecord(f.content(name), kind, syncedSize, m)
	require.NoError(f.t, err)
	f.put(name, segment)
}

// continueFrom empties a segment, except for a first record that names the entry before it.
func (f *testDir) continueFrom(name string, index, term uint64) {
	f.t.Helper()
	f.modify(name, truncate(40))
	f.appendIntactRecord(name, kindMessage, 0, &raftpb.Message{Index: &index, LogTerm: &term})
}

func (f *testDir) put(name string, data []byte) {
	f.t.Helper()
	require.NoError(f.t, f.fs.WriteFile(f.path(name), data))
}

func (f *testDir) remove(name string) {
	f.t.Helper()
	require.NoError(f.t, f.fs.Remove(f.path(name)))
}

func (f *testDir) content(name string) []byte {
	f.t.Helper()
	var data []byte
	f.modify(name, func(b []byte) []byte { data = b; return b })
	return data
}

const (
	segment1  = "journal-0000000001"
	segment2  = "journal-0000000002"
	segment3  = "journal-0000000003"
	snapshot2 = "snapshot-00000000000000000002"
	snapshot3 = "snapshot-00000000000000000003"
)

func truncate(to int) func([]byte) []byte {
	return func(b []byte) []byte { return b[:to] }
}

func flipBit(at int) func([]byte) []byte {
	return func(b []byte) []byte { b[at] ^= 1; return b }
}

// corruptSnapshotData flips a bit in the text of a snapshot.
func corruptSnapshotData(b []byte) []byte { return flipBit(len(b) - 5)(b) }

func appendZeros(n int) func([]byte) []byte {
	return func(b []byte) []byte { return append(b, make([]byte, n)...) }
}

func setNewerVersion(b []byte) []byte { b[8] = 9; return b }

// resetToSnapshot returns a directory whose log was reset to a snapshot at index 3.
func resetToSnapshot(t testing.TB) *testDir {
	f := newTestDir(t)
	f.withDisk(func(d *storage.Disk) {
		saveSnapshot(t, d, 3, 1, "state at 3")
		write(t, d, resetMessage(3, 1))
	})
	return f
}

// identityIsMissing is the error for a directory that has lost its identity file.
const identityIsMissing = "/d is corrupt: it contains data, but IDENTITY is missing" + replaceNodeAdvice

// butWasSynced ends the error for an invalid record that the last record of oneSegment shows to
// have been synced.
const butWasSynced = ", but the record at offset 160 shows that it was synced"

// corruptAt returns the error for corruption at an offset in a file.
func corruptAt(name string, offset int, reason string) string {
	return fmt.Sprintf("/d/%s is corrupt at offset %d: %s%s", name, offset, reason, replaceNodeAdvice)
}

// truncationLog returns the log line for truncating the first segment.
func truncationLog(offset, size int, reason string) string {
	return fmt.Sprintf(`level=WARN msg="truncated the tail of the WAL" file=/d/%s offset=%d bytes=%d reason=%q`,
		segment1, offset, size, reason)
}

// recoveryTests lists the kinds of corruption and what Open makes of each: either the last index,
// the snapshot index and the log output, or an error.
var recoveryTests = []struct {
	name     string
	setup    func(testing.TB) *testDir
	corrupt  func(*testDir)
	last     uint64
	snapshot uint64
	log      string
	err      string
}{
	{
		name: "empty log",
		setup: func(t testing.TB) *testDir {
			f := newTestDir(t)
			f.withDisk(func(*storage.Disk) {})
			return f
		},
	},
	{
		name:  "intact",
		setup: oneSegment,
		last:  3,
	},
	{
		name:    "torn last record",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, truncate(195)) },
		last:    2,
		log:     truncationLog(160, 35, "record payload is truncated after 11 of 16 bytes"),
	},
	{
		name:    "torn record header",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, truncate(170)) },
		last:    2,
		log:     truncationLog(160, 10, "record header is truncated after 10 bytes"),
	},
	{
		name:    "preallocated space",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, appendZeros(4096)) },
		last:    3,
	},
	{
		name:    "preallocated space shorter than a record header",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, appendZeros(10)) },
		last:    3,
	},
	{
		name:  "stale records of a recycled segment",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.modify(segment1, func(b []byte) []byte { return append(b, staleSegment(f)[len(b):]...) })
		},
		last: 3,
		log:  truncationLog(200, 120, "record header checksum mismatch"),
	},
	{
		name:  "last record overwritten by stale records",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.modify(segment1, func(b []byte) []byte { return append(b[:160], staleSegment(f)[160:]...) })
		},
		last: 2,
		log:  truncationLog(160, 160, "record header checksum mismatch"),
	},
	{
		name:  "bit flip before stale records",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.modify(segment1, func(b []byte) []byte { return append(flipBit(150)(b), staleSegment(f)[len(b):]...) })
		},
		err: corruptAt(segment1, 120, "record payload checksum mismatch"+butWasSynced),
	},
	{
		name:    "corrupt last record looks like a torn write",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, flipBit(190)) },
		last:    2,
		log:     truncationLog(160, 40, "record payload checksum mismatch"),
	},
	{
		name:    "intact last record that leaves a gap is no torn write",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.appendIntactRecord(segment1, kindMessage, 200, appendMessage(5, 1, 1, 0, 0, 0)) },
		err:     corruptAt(segment1, 200, "entry 5 leaves a gap after the last index 3"),
	},
	{
		name:    "intact last record of an unknown kind",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.appendIntactRecord(segment1, 7, 200, appendMessage(4, 1, 1, 0, 0, 0)) },
		err:     corruptAt(segment1, 200, "invalid record with kind 7 and synced size 200"),
	},
	{
		name:    "intact last record that claims to have been synced before it was written",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.appendIntactRecord(segment1, kindMessage, 240, appendMessage(4, 1, 1, 0, 0, 0)) },
		err:     corruptAt(segment1, 200, "invalid record with kind 1 and synced size 240"),
	},
	{
		name:    "intact last record that replaces an entry of the snapshot",
		setup:   resetToSnapshot,
		corrupt: func(f *testDir) { f.appendIntactRecord(segment1, kindMessage, 0, appendMessage(3, 1, 1, 0, 0, 0)) },
		err:     corruptAt(segment1, 120, "entry 3 is before the log, which starts after index 3"),
	},
	{
		name:    "segment that continues a longer log",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.continueFrom(segment3, 5, 1) },
		err:     corruptAt(segment3, 40, "segment continues from index 5, term 1, but the log ends at index 2, term 1"),
	},
	{
		name:    "segment that continues a conflicting log",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.continueFrom(segment3, 2, 4) },
		err:     corruptAt(segment3, 40, "segment continues from index 2, term 4, but the log ends at index 2, term 1"),
	},
	{
		name:    "segment that expects more records in the previous one",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.modify(segment2, storage.SetPrevSize(144)) },
		err:     corruptAt(segment1, 120, "segment ends here, but the next segment expects 144 bytes"),
	},
	{
		name:    "segment that expects less than a header of the previous one",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.modify(segment2, storage.SetPrevSize(-8)) },
		err:     corruptAt(segment1, 40, "first record is missing"),
	},
	{
		name:    "segment without a header",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.put(segment2, make([]byte, 40)) },
		err:     corruptAt(segment2, 0, "segment header has the wrong magic number"),
	},
	{
		name:    "bit flip in a record",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, flipBit(150)) },
		err:     corruptAt(segment1, 120, "record payload checksum mismatch"+butWasSynced),
	},
	{
		name:    "bit flip in a record header",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, flipBit(121)) },
		err:     corruptAt(segment1, 120, "record header checksum mismatch"+butWasSynced),
	},
	{
		name:  "huge record length",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.modify(segment1, func(b []byte) []byte { binary.LittleEndian.PutUint32(b[124:], 1<<31); return b })
		},
		err: corruptAt(segment1, 120, "record header checksum mismatch"+butWasSynced),
	},
	{
		name:  "zeros in the middle",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.modify(segment1, func(b []byte) []byte { clear(b[120:160]); return b })
		},
		err: corruptAt(segment1, 120, "record header is all zeros"+butWasSynced),
	},
	{
		name:    "bit flip in the first record",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, flipBit(50)) },
		err:     corruptAt(segment1, 40, "record header checksum mismatch"),
	},
	{
		name:    "bit flip in a segment's header",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, flipBit(20)) },
		err:     corruptAt(segment1, 0, "segment header checksum mismatch"),
	},
	{
		name:    "modified segment version",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify(segment1, setNewerVersion) },
		err:     corruptAt(segment1, 0, "segment header checksum mismatch"),
	},
	{
		name:    "corrupt last record of an earlier segment",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.modify(segment1, flipBit(110)) },
		err:     corruptAt(segment1, 72, "record payload checksum mismatch, and this is not the last segment"),
	},
	{
		name:    "earlier segment truncated",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.modify(segment1, truncate(100)) },
		err:     corruptAt(segment1, 100, "file has 100 bytes, but the next segment expects 120"),
	},
	{
		name:  "stale records after an earlier segment",
		setup: threeSegments,
		corrupt: func(f *testDir) {
			f.modify(segment1, func(b []byte) []byte { return append(b[:120], staleSegment(f)[120:]...) })
		},
		last: 3,
	},
	{
		name:    "first segment missing",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.remove(segment1) },
		err:     "/d is corrupt: the WAL starts after index 1, but there is no snapshot" + replaceNodeAdvice,
	},
	{
		name:    "segment missing",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.remove(segment2) },
		err:     "/d is corrupt: WAL segment journal-0000000002 is missing" + replaceNodeAdvice,
	},
	{
		name:    "last segment missing",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.remove(segment3) },
		err:     "/d is corrupt: WAL segment journal-0000000003 is missing" + replaceNodeAdvice,
	},
	{
		name:    "last segment emptied",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.modify(segment3, truncate(0)) },
		err:     corruptAt(segment3, 0, "segment header is truncated after 0 bytes"),
	},
	{
		name:    "last segment truncated after its header",
		setup:   threeSegments,
		corrupt: func(f *testDir) { f.modify(segment3, truncate(40)) },
		err:     corruptAt(segment3, 40, "first record is missing"),
	},
	{
		name:    "no segments",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.remove(segment1) },
		err:     "/d is corrupt: it contains no WAL segments" + replaceNodeAdvice,
	},
	{
		name:    "segment with the wrong number",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.put(segment2, f.content(segment1)) },
		err:     "/d/journal-0000000002 has the header of segment 1" + replaceNodeAdvice,
	},
	{
		name:    "segment from another directory",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.put(segment1, oneSegment(f.t).content(segment1)) },
		err:     "/d/journal-0000000001 belongs to another data directory; give each node its own directory",
	},
	{
		name:    "foreign file",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.put("notes.txt", nil) },
		err:     "/d/notes.txt does not belong in a data directory; move it, or choose another directory",
	},
	{
		name:    "foreign temporary file is not removed",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.put("notes.tmp", nil) },
		err:     "/d/notes.tmp does not belong in a data directory; move it, or choose another directory",
	},
	{
		name:    "foreign file with a number that no segment has",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.put("journal-0000000000", nil) },
		err:     "/d/journal-0000000000 does not belong in a data directory; move it, or choose another directory",
	},
	{
		name:  "foreign file in a new directory",
		setup: newTestDir,
		corrupt: func(f *testDir) {
			require.NoError(f.t, f.fs.Mkdir("/d"))
			f.put("journal-1", nil)
		},
		err: "/d/journal-1 does not belong in a data directory; move it, or choose another directory",
	},
	{
		name:    "lost+found",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.put("lost+found", nil) },
		last:    3,
	},
	{
		name:     "intact snapshot",
		setup:    withSnapshot,
		last:     4,
		snapshot: 3,
	},
	{
		name:    "snapshot truncated",
		setup:   withSnapshot,
		corrupt: func(f *testDir) { f.modify(snapshot3, truncate(2)) },
		err:     "/d/snapshot-00000000000000000003 is corrupt: no state" + replaceNodeAdvice,
	},
	{
		name:    "snapshot changed",
		setup:   withSnapshot,
		corrupt: func(f *testDir) { f.modify(snapshot3, corruptSnapshotData) },
		err:     "/d/snapshot-00000000000000000003 is corrupt: checksum mismatch" + replaceNodeAdvice,
	},
	{
		name:    "snapshot with the wrong index",
		setup:   withSnapshot,
		corrupt: func(f *testDir) { f.modify(snapshot3, func([]byte) []byte { return foreignSnapshot(f, 2) }) },
		err:     "/d/snapshot-00000000000000000003 is corrupt: it contains a snapshot of index 2" + replaceNodeAdvice,
	},
	{
		name:    "snapshot missing",
		setup:   resetToSnapshot,
		corrupt: func(f *testDir) { f.remove(snapshot3) },
		err:     "/d is corrupt: the WAL starts after index 3, but there is no snapshot" + replaceNodeAdvice,
	},
	{
		name:  "snapshot older than the WAL",
		setup: resetToSnapshot,
		corrupt: func(f *testDir) {
			f.put(snapshot2, foreignSnapshot(f, 2))
			f.remove(snapshot3)
		},
		err: "/d/snapshot-00000000000000000002 is corrupt: it ends at index 2, but the WAL starts after index 3" +
			replaceNodeAdvice,
	},
	{
		name:     "obsolete snapshot",
		setup:    withSnapshot,
		corrupt:  func(f *testDir) { f.put(snapshot2, nil) },
		last:     4,
		snapshot: 3,
	},
	{
		name: "crash before the log was reset to a snapshot",
		setup: func(t testing.TB) *testDir {
			f := oneSegment(t)
			f.withDisk(func(d *storage.Disk) { saveSnapshot(t, d, 9, 4, "state at 9") })
			return f
		},
		last:     9,
		snapshot: 9,
		log:      `level=INFO msg="advanced the log to the latest snapshot" dir=/d index=9 reset=true`,
	},
	{
		name:     "crash before a conflicting log was reset to a snapshot",
		setup:    oneSegment,
		corrupt:  func(f *testDir) { f.withDisk(func(d *storage.Disk) { saveSnapshot(f.t, d, 2, 4, "state at 2") }) },
		last:     2,
		snapshot: 2,
		log:      `level=INFO msg="advanced the log to the latest snapshot" dir=/d index=2 reset=true`,
	},
	{
		name:     "crash before the commit index of a snapshot was synced",
		setup:    oneSegment,
		corrupt:  func(f *testDir) { f.withDisk(func(d *storage.Disk) { saveSnapshot(f.t, d, 2, 1, "state at 2") }) },
		last:     3,
		snapshot: 2,
		log:      `level=INFO msg="advanced the log to the latest snapshot" dir=/d index=2 reset=false`,
	},
	{
		name:    "snapshot that conflicts with a committed entry",
		setup:   withSnapshot,
		corrupt: func(f *testDir) { f.withDisk(func(d *storage.Disk) { saveSnapshot(f.t, d, 3, 4, "state at 3") }) },
		err: "/d/snapshot-00000000000000000003 is corrupt: it has term 4 at index 3, " +
			"but the committed entry in the WAL has term 1" + replaceNodeAdvice,
	},
	{
		name:  "leftover files",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.put(snapshot3+".tmp", []byte("half"))
			f.put("IDENTITY.tmp", nil)
			f.put(segment2+".tmp", make([]byte, 40)) // an unfinished segment, or a spare
		},
		last: 3,
		log: `level=INFO msg="removed leftover file" file=/d/IDENTITY.tmp` + "\n" +
			`level=INFO msg="removed leftover file" file=/d/` + segment2 + ".tmp\n" +
			`level=INFO msg="removed leftover file" file=/d/` + snapshot3 + ".tmp",
	},
	{
		name:    "identity missing",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.remove("IDENTITY") },
		err:     identityIsMissing,
	},
	{
		name:  "identity missing beside only a snapshot",
		setup: newTestDir,
		corrupt: func(f *testDir) {
			f.withDisk(func(d *storage.Disk) { saveSnapshot(f.t, d, 3, 1, "state at 3") })
			f.remove("IDENTITY")
		},
		err: identityIsMissing,
	},
	{
		name:  "identity missing, and the first of several segments has no entries",
		setup: threeSegments,
		corrupt: func(f *testDir) {
			f.modify(segment1, truncate(72))
			f.remove("IDENTITY")
		},
		err: identityIsMissing,
	},
	{
		name:  "identity missing beside the remains of a later segment",
		setup: threeSegments,
		corrupt: func(f *testDir) {
			f.modify(segment3, truncate(40))
			f.remove(segment1)
			f.remove(segment2)
			f.remove("IDENTITY")
		},
		err: identityIsMissing,
	},
	{
		name:  "lease promise changed",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.withDisk(func(d *storage.Disk) { require.NoError(f.t, d.SetLeasePromise(900)) })
			f.modify("IDENTITY", func(b []byte) []byte { return bytes.Replace(b, []byte(`nanos":9`), []byte(`nanos":1`), 1) })
		},
		err: "/d/IDENTITY is corrupt: checksum mismatch" + replaceNodeAdvice,
	},
	{
		name:    "identity truncated",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify("IDENTITY", func([]byte) []byte { return []byte("{") }) },
		err:     "/d/IDENTITY is corrupt: unexpected end of JSON input" + replaceNodeAdvice,
	},
	{
		name:  "identity changed",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.modify("IDENTITY", func(b []byte) []byte { return bytes.Replace(b, []byte(`"node":2`), []byte(`"node":3`), 1) })
		},
		err: "/d/IDENTITY is corrupt: checksum mismatch" + replaceNodeAdvice,
	},
	{
		name:    "identity huge",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.modify("IDENTITY", func([]byte) []byte { return make([]byte, 1<<20) }) },
		err:     "/d/IDENTITY is corrupt: it has 1048576 bytes, expected at most 4096",
	},
	{
		name:  "newer format",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			f.modify("IDENTITY", func(b []byte) []byte {
				return bytes.Replace(b, []byte(`"format":3`), []byte(`"format":4`), 1)
			})
		},
		err: "/d/IDENTITY has format version 4, but this build supports only version 3; use a newer build",
	},
	{
		name:    "directory of another node",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.opts.Node = 5 },
		err:     "/d belongs to node 2, not node 5; start the node with id=2, or choose another directory",
	},
	{
		name:  "locked",
		setup: oneSegment,
		corrupt: func(f *testDir) {
			d := open(f.t, f.opts)
			f.t.Cleanup(func() { _ = d.Close() })
		},
		err: "data directory /d is locked by another process; stop the other node, or choose another directory",
	},
	{
		name:    "not writable",
		setup:   oneSegment,
		corrupt: func(f *testDir) { f.failOps("lock", "/d", fs.ErrPermission) },
		err:     "data directory /d is not writable: lock /d/LOCK: permission denied" + writeAccessAdvice,
	},
	{
		name:  "parent cannot be created",
		setup: newTestDir,
		corrupt: func(f *testDir) {
			f.opts.Dir = "/a/b"
			f.fs.BeforeOp = func(op storagetest.Op) error {
				if op.Kind == "mkdir" && op.Name == "/a" {
					return fs.ErrPermission
				}
				return nil
			}
		},
		err: "cannot create data directory /a/b: mkdir /a: permission denied" + writeAccessAdvice,
	},
	{
		name:  "working directory was removed",
		setup: newTestDir,
		corrupt: func(f *testDir) {
			f.opts.Dir = "d"
			f.failOps("mkdir", "", fs.ErrNotExist)
		},
		err: "cannot create data directory d: mkdir .: file does not exist" + writeAccessAdvice,
	},
}

// An administrator may have created the data directory in a place to which the node has little access.
func TestOpenNeedsNothingOfTheParents(t *testing.T) {
	for name, tt := range map[string]struct {
		dir     string // whose fsync fails
		syncErr error
	}{
		"the parent is not readable":             {dir: "/mnt", syncErr: fs.ErrPermission},
		"the root is on a read-only file system": {dir: "/", syncErr: syscall.EINVAL},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTestDir(t)
			f.opts.Dir = "/mnt/d"
			require.NoError(t, errors.Join(f.fs.Mkdir("/mnt"), f.fs.Mkdir("/mnt/d")))
			f.fs.BeforeOp = func(op storagetest.Op) error {
				if op.Kind == "syncdir" && op.Name == tt.dir {
					return tt.syncErr
				}
				return nil
			}
			require.NoError(t, open(t, f.opts).Close())
		})
	}
}

// staleSegment returns a 320-byte segment from another directory. It stands in for the old content
// of a recycled segment.
func staleSegment(f *testDir) []byte {
	other := oneSegment(f.t)
	other.withDisk(func(d *storage.Disk) {
		for i := range uint64(3) {
			write(f.t, d, appendMessage(i+4, 1, 1, 0, 0, 0))
		}
	})
	return other.content(segment1)
}

// foreignSnapshot returns a snapshot file for the given index from another directory.
func foreignSnapshot(f *testDir, index uint64) []byte {
	other := newTestDir(f.t)
	other.withDisk(func(d *storage.Disk) { saveSnapshot(f.t, d, index, 1, "state") })
	return other.content(fmt.Sprintf("snapshot-%020d", index))
}

func TestRecovery(t *testing.T) {
	for _, c := range recoveryTests {
		t.Run(c.name, func(t *testing.T) {
			f := c.setup(t)
			if c.corrupt != nil {
				c.corrupt(f)
			}
			f.log.Reset()
			before := f.fs.Crash(100, nil)
			var memBefore, memAfter runtime.MemStats
			runtime.ReadMemStats(&memBefore)
			d, err := storage.Open(f.opts)
			runtime.ReadMemStats(&memAfter)
			allocated := memAfter.TotalAlloc - memBefore.TotalAlloc
			assert.True(t, allocated <= 1<<20, "Open allocated %d bytes", allocated)
			if c.err != "" {
				checkRejected(t, f, before, err, c.err)
				return
			}
			require.NoError(t, err)
			got := strings.TrimSpace(f.log.String())
			assert.Equal(t, c.log, got, "log output")
			first, _ := d.Log().FirstIndex()
			last, _ := d.Log().LastIndex()
			assert.Equal(t, [2]uint64{c.snapshot, c.last}, [2]uint64{first - 1, last}, "snapshot, last")
			write(t, d, appendMessage(c.last+1, 2, 9, 9, 0, c.last))
			require.NoError(t, d.Close())
			// The Disk is usable, and the next Open does not report the torn tail again.
			f.log.Reset()
			f.withDisk(func(d *storage.Disk) {
				last, _ := d.Log().LastIndex()
				assert.Equal(t, c.last+2, last, "last index after appending two entries")
			})
			assert.NotContains(t, f.log.String(), `msg="truncated`)
		})
	}
}

// checkRejected checks the error from Open and that the directory is unchanged.
func checkRejected(t *testing.T, f *testDir, before *storagetest.FS, err error, want string) {
	t.Helper()
	require.Error(t, err)
	require.Equal(t, want, err.Error())
	if f.log.Len() > 0 {
		t.Errorf("unexpected log output: %s", &f.log)
	}
	f.fs.BeforeOp = nil
	namesBefore, err := before.List(f.opts.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	namesAfter, errAfter := f.fs.List(f.opts.Dir)
	require.NoError(t, errors.Join(err, errAfter))
	isLock := func(name string) bool { return name == "LOCK" }
	require.Equal(t, slices.DeleteFunc(namesAfter, isLock), slices.DeleteFunc(slices.Clone(namesBefore), isLock))
	for _, name := range namesBefore {
		var a, b []byte
		err := errors.Join(before.ModifyFile(f.path(name), func(data []byte) []byte { a = data; return data }),
			f.fs.ModifyFile(f.path(name), func(data []byte) []byte { b = data; return data }))
		require.NoError(t, err)
		assert.True(t, bytes.Equal(a, b), "%s was changed", name)
	}
}

// A power loss preserves the second page of a write but not the first. The record in the second
// page must not reappear after a new record has filled the first.
func TestSecondPageOfTornWriteIsDropped(t *testing.T) {
	f := newTestDir(t)
	f.opts.Sync = storage.SyncBatched
	fillPage := func(value byte) *raftpb.Message { // fills the first page from offset 120
		m := appendMessage(2, 1, 1, 0, 0, 0)
		m.Entries[0].Data = bytes.Repeat([]byte{value}, 3936)
		return m
	}
	f.withDisk(func(d *storage.Disk) {
		write(t, d, appendMessage(1, 1, 1, 1, 1, 0))
		write(t, d, fillPage(1), appendMessage(3, 1, 1, 0, 0, 0))
	})
	n := len(f.content(segment1))
	require.Equal(t, 4096+40, n, "size of the segment")
	f.modify(segment1, func(b []byte) []byte { clear(b[120:4096]); return b })
	d := open(t, f.opts)
	requireLog(t, d, 1, 1, 1, 1, 0)
	write(t, d, fillPage(2))
	f.fs.Kill()
	f.withDisk(func(d *storage.Disk) { requireLog(t, d, 1, 2, 1, 1, 0) })
}

// Resetting the log to a snapshot discards the entries after it, so Release can drop the segments
// that held them.
func TestReplacedEntriesAreReleased(t *testing.T) {
	f := newTestDir(t)
	f.opts.SegmentSize = 100
	f.withDisk(func(d *storage.Disk) {
		for i := range uint64(5) {
			write(t, d, appendMessage(i+1, 1, 1, 1, 1, 0))
		}
		saveSnapshot(t, d, 2, 2, "state at 2")
		write(t, d, resetMessage(2, 2))
		write(t, d, appendMessage(3, 1, 2, 2, 0, 2))
		require.NoError(t, d.Release(2))
		names, err := f.fs.List(f.opts.Dir)
		require.NoError(t, err)
		names = slices.DeleteFunc(names, func(name string) bool {
			return !strings.HasPrefix(name, segmentPrefix) || strings.HasSuffix(name, ".tmp")
		})
		assert.LessOrEqual(t, len(names), 2, "remaining segments: %q", names)
	})
}

// Release tolerates a segment that someone else has deleted, and does not try to recycle it.
func TestReleaseOfAMissingSegment(t *testing.T) {
	f := newTestDir(t)
	f.opts.SegmentSize = 100
	f.opts.Sync = storage.SyncBatched
	f.withDisk(func(d *storage.Disk) {
		for i := range uint64(9) {
			write(t, d, appendMessage(i+1, 1, 1, 1, 1, i))
			if i == 3 {
				saveSnapshot(t, d, 2, 1, "state at 2")
				f.remove(segment1)
				require.NoError(t, d.Release(2))
			}
		}
	})
	f.withDisk(func(d *storage.Disk) { requireLog(t, d, 3, 9, 1, 1, 8) })
}
