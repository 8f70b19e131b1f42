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
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
)

const giveUp = ": remove the node, and add it again under a new id with an empty folder"

// A folder is a data folder on a storagetest.FS. No Disk has it open.
type folder struct {
	t   testing.TB
	fs  *storagetest.FS
	o   storage.Options
	log bytes.Buffer
}

func newFolder(t testing.TB) *folder {
	f := &folder{t: t, fs: storagetest.New()}
	handler := slog.NewTextHandler(&f.log, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})
	f.o = storage.Options{Dir: "/d", FS: f.fs, Node: 2, Load: load, SegmentSize: 64 << 10, Logger: slog.New(handler)}
	return f
}

func (f *folder) use(fill func(d *storage.Disk)) {
	f.t.Helper()
	d := open(f.t, f.o)
	fill(d)
	require.NoError(f.t, d.Close())
}

// one returns a folder with one segment. Its first record is at 40 and has 32 bytes.
// Three records with an entry each follow at 72, 120 and 160. The last one ends at 200.
func one(t testing.TB) *folder {
	f := newFolder(t)
	f.use(func(d *storage.Disk) {
		write(t, d, message(1, 1, 1, 1, 1, 0))
		write(t, d, message(2, 1, 1, 0, 0, 0))
		write(t, d, message(3, 1, 1, 0, 0, 0))
	})
	return f
}

// three returns a folder with three segments. Each has one entry, of 48, 40 and 40 bytes.
func three(t testing.TB) *folder {
	f := newFolder(t)
	f.o.SegmentSize = 100
	f.use(func(d *storage.Disk) {
		for i := range uint64(3) {
			write(t, d, message(i+1, 1, 1, 1, 1, 0))
		}
	})
	return f
}

// snapshots returns a folder with a snapshot at index 3, and entries up to 4.
func snapshots(t testing.TB) *folder {
	f := newFolder(t)
	f.use(func(d *storage.Disk) {
		write(t, d, message(1, 4, 1, 1, 1, 3))
		snapshot(t, d, 3, 1, "state at 3")
	})
	return f
}

func (f *folder) path(name string) string { return filepath.Join(f.o.Dir, name) }

func (f *folder) change(name string, change func([]byte) []byte) {
	f.t.Helper()
	require.NoError(f.t, f.fs.ModifyFile(f.path(name), change))
}

func (f *folder) put(name string, data []byte) {
	f.t.Helper()
	require.NoError(f.t, f.fs.WriteFile(f.path(name), data))
}

func (f *folder) remove(name string) {
	f.t.Helper()
	require.NoError(f.t, f.fs.Remove(f.path(name)))
}

func (f *folder) content(name string) []byte {
	f.t.Helper()
	var data []byte
	f.change(name, func(b []byte) []byte { data = b; return b })
	return data
}

const (
	journal1 = "journal-0000000001"
	journal2 = "journal-0000000002"
	journal3 = "journal-0000000003"
	snap2    = "snapshot-00000000000000000002"
	snap3    = "snapshot-00000000000000000003"
)

func cut(to int) func([]byte) []byte {
	return func(b []byte) []byte { return b[:to] }
}

func flip(at int) func([]byte) []byte {
	return func(b []byte) []byte { b[at] ^= 1; return b }
}

// flipData changes the last byte of a snapshot's data.
func flipData(b []byte) []byte { return flip(len(b) - 5)(b) }

func zeros(n int) func([]byte) []byte {
	return func(b []byte) []byte { return append(b, make([]byte, n)...) }
}

func newer(b []byte) []byte { b[8] = 9; return b }

// restarted has a log that restarted at snapshot 3.
func restarted(t testing.TB) *folder {
	f := newFolder(t)
	f.use(func(d *storage.Disk) {
		snapshot(t, d, 3, 1, "state at 3")
		write(t, d, restart(3, 1))
	})
	return f
}

// Kinds of damage, and the result of Open: the last index, the snapshot and the log
// lines, or an error.
var recoveries = []struct {
	name           string
	folder         func(testing.TB) *folder
	damage         func(*folder)
	last, snapshot uint64
	log, err       string
}{
	{name: "nothing written", folder: func(t testing.TB) *folder { f := newFolder(t); f.use(func(*storage.Disk) {}); return f }},
	{name: "nothing wrong", folder: one, last: 3},
	{
		name: "torn last record", folder: one, damage: func(f *folder) { f.change(journal1, cut(195)) }, last: 2,
		log: `level=WARN msg="truncated 35 bytes at offset 160" file=/d/journal-0000000001 reason="a record of 16 bytes, but only 11 are left"`,
	},
	{
		name: "torn head", folder: one, damage: func(f *folder) { f.change(journal1, cut(170)) }, last: 2,
		log: `level=WARN msg="truncated 10 bytes at offset 160" file=/d/journal-0000000001 reason="10 bytes, less than the head of a record"`,
	},
	{
		name: "zeros ahead", folder: one, damage: func(f *folder) { f.change(journal1, zeros(4096)) }, last: 3,
	},
	{
		name: "zeros ahead, fewer than a head has", folder: one, damage: func(f *folder) { f.change(journal1, zeros(10)) }, last: 3,
	},
	{
		name: "what a spare held", folder: one, damage: func(f *folder) {
			f.change(journal1, func(b []byte) []byte { return append(b, older(f)[len(b):]...) })
		}, last: 3,
		log: `level=WARN msg="truncated 120 bytes at offset 200" file=/d/journal-0000000001 reason="checksum mismatch of a record's head"`,
	},
	{
		name: "last record damaged before what a spare held", folder: one, damage: func(f *folder) {
			f.change(journal1, func(b []byte) []byte { return append(b[:160], older(f)[160:]...) })
		}, last: 2,
		log: `level=WARN msg="truncated 160 bytes at offset 160" file=/d/journal-0000000001 reason="checksum mismatch of a record's head"`,
	},
	{
		name: "bit flip before what a spare held", folder: one, damage: func(f *folder) {
			f.change(journal1, func(b []byte) []byte { return append(flip(150)(b), older(f)[len(b):]...) })
		},
		err: "/d/journal-0000000001 is damaged at offset 120: checksum mismatch of a record, but a record at 160 says it was durable" + giveUp,
	},
	{
		name: "last record damaged, which nothing tells from torn", folder: one, damage: func(f *folder) { f.change(journal1, flip(190)) }, last: 2,
		log: `level=WARN msg="truncated 40 bytes at offset 160" file=/d/journal-0000000001 reason="checksum mismatch of a record"`,
	},
	{
		name: "segment without a header", folder: one, damage: func(f *folder) { f.put(journal2, make([]byte, 40)) },
		err: "/d/journal-0000000002 is damaged at offset 0: its header is not a journal's" + giveUp,
	},
	{
		name: "bit flip in a record", folder: one, damage: func(f *folder) { f.change(journal1, flip(150)) },
		err: "/d/journal-0000000001 is damaged at offset 120: checksum mismatch of a record, but a record at 160 says it was durable" + giveUp,
	},
	{
		name: "bit flip in a head", folder: one, damage: func(f *folder) { f.change(journal1, flip(121)) },
		err: "/d/journal-0000000001 is damaged at offset 120: checksum mismatch of a record's head, but a record at 160 says it was durable" + giveUp,
	},
	{
		name: "absurd length", folder: one, damage: func(f *folder) {
			f.change(journal1, func(b []byte) []byte { binary.LittleEndian.PutUint32(b[124:], 1<<31); return b })
		},
		err: "/d/journal-0000000001 is damaged at offset 120: checksum mismatch of a record's head, but a record at 160 says it was durable" + giveUp,
	},
	{
		name: "zeros in the middle", folder: one, damage: func(f *folder) {
			f.change(journal1, func(b []byte) []byte { clear(b[120:160]); return b })
		},
		err: "/d/journal-0000000001 is damaged at offset 120: zeros, but a record at 160 says it was durable" + giveUp,
	},
	{
		name: "bit flip in the first record", folder: one, damage: func(f *folder) { f.change(journal1, flip(50)) },
		err: "/d/journal-0000000001 is damaged at offset 40: checksum mismatch of a record's head" + giveUp,
	},
	{
		name: "bit flip in a segment's header", folder: one, damage: func(f *folder) { f.change(journal1, flip(20)) },
		err: "/d/journal-0000000001 is damaged at offset 0: checksum mismatch of its header" + giveUp,
	},
	{
		name: "newer segment", folder: one, damage: func(f *folder) { f.change(journal1, newer) },
		err: "/d/journal-0000000001 is damaged at offset 0: checksum mismatch of its header" + giveUp,
	},
	{
		name: "last record of a segment that is not the last", folder: three, damage: func(f *folder) { f.change(journal1, flip(110)) },
		err: "/d/journal-0000000001 is damaged at offset 72: checksum mismatch of a record, but a segment follows" + giveUp,
	},
	{
		name: "segment cut that is not the last", folder: three, damage: func(f *folder) { f.change(journal1, cut(100)) },
		err: "/d/journal-0000000001 is damaged at offset 100: the file has 100 bytes, but the next segment says 120" + giveUp,
	},
	{
		name: "segment with something behind", folder: three, damage: func(f *folder) {
			f.change(journal1, func(b []byte) []byte { return append(b[:120], older(f)[120:]...) })
		}, last: 3,
	},
	{
		name: "first segment missing", folder: three, damage: func(f *folder) { f.remove(journal1) },
		err: "/d is damaged: the journal starts after index 1, and there is no snapshot" + giveUp,
	},
	{
		name: "segment missing", folder: three, damage: func(f *folder) { f.remove(journal2) },
		err: "/d/journal-0000000002 is missing: damaged" + giveUp,
	},
	{
		name: "last segment missing", folder: three, damage: func(f *folder) { f.remove(journal3) },
		err: "/d/journal-0000000003 is missing: damaged" + giveUp,
	},
	{
		name: "last segment empty, which was in use", folder: three, damage: func(f *folder) { f.change(journal3, cut(0)) },
		err: "/d/journal-0000000003 is damaged at offset 0: its header is cut off after 0 bytes" + giveUp,
	},
	{
		name: "last segment cut after its header", folder: three, damage: func(f *folder) { f.change(journal3, cut(40)) },
		err: "/d/journal-0000000003 is damaged at offset 40: its first record is missing" + giveUp,
	},
	{
		name: "no journal", folder: one, damage: func(f *folder) { f.remove(journal1) },
		err: "/d is damaged: it has no journal" + giveUp,
	},
	{
		name: "segment under another number", folder: one, damage: func(f *folder) { f.put(journal2, f.content(journal1)) },
		err: "/d/journal-0000000002: its header says segment 1" + giveUp,
	},
	{
		name: "segment of another folder", folder: one, damage: func(f *folder) { f.put(journal1, one(f.t).content(journal1)) },
		err: "/d/journal-0000000001: it belongs to another data folder: give each node a folder of its own",
	},
	{
		name: "foreign file", folder: one, damage: func(f *folder) { f.put("notes.txt", nil) },
		err: "/d/notes.txt is not part of a data folder: move it away, or choose another folder",
	},
	{
		name: "foreign file in a new folder", folder: newFolder, damage: func(f *folder) {
			require.NoError(f.t, f.fs.Mkdir("/d"))
			f.put("journal-1", nil)
		},
		err: "/d/journal-1 is not part of a data folder: move it away, or choose another folder",
	},
	{
		name: "lost+found", folder: one, damage: func(f *folder) { f.put("lost+found", nil) }, last: 3,
	},
	{
		name: "snapshots", folder: snapshots, last: 4, snapshot: 3,
	},
	{
		name: "snapshot truncated", folder: snapshots, damage: func(f *folder) { f.change(snap3, cut(2)) },
		err: "/d/snapshot-00000000000000000003 is damaged: no state" + giveUp,
	},
	{
		name: "snapshot changed", folder: snapshots, damage: func(f *folder) { f.change(snap3, flipData) },
		err: "/d/snapshot-00000000000000000003 is damaged: checksum mismatch" + giveUp,
	},
	{
		name: "snapshot under another index", folder: snapshots, damage: func(f *folder) { f.change(snap3, func([]byte) []byte { return snapshotOf(f, 2) }) },
		err: "/d/snapshot-00000000000000000003 is damaged: it has index 2, and the journal starts after 0" + giveUp,
	},
	{
		name: "snapshot missing", folder: restarted, damage: func(f *folder) { f.remove(snap3) },
		err: "/d is damaged: the journal starts after index 3, and there is no snapshot" + giveUp,
	},
	{
		name: "snapshot older than the journal", folder: restarted, damage: func(f *folder) { f.put(snap2, snapshotOf(f, 2)); f.remove(snap3) },
		err: "/d/snapshot-00000000000000000002 is damaged: it has index 2, and the journal starts after 3" + giveUp,
	},
	{
		name: "snapshot that a newer one replaced", folder: snapshots, damage: func(f *folder) { f.put(snap2, nil) }, last: 4, snapshot: 3,
	},
	{
		name: "crash before the log restarted at a snapshot", folder: func(t testing.TB) *folder {
			f := one(t)
			f.use(func(d *storage.Disk) { snapshot(t, d, 9, 4, "state at 9") })
			return f
		}, last: 9, snapshot: 9,
		log: `level=INFO msg="raised the log to the newest snapshot" dir=/d index=9 restart=true`,
	},
	{
		name: "leftover files", folder: one, damage: func(f *folder) {
			f.put(snap3+".tmp", []byte("half"))
			f.put("IDENTITY.tmp", nil)
			f.put(journal2+".tmp", make([]byte, 40)) // a new segment without a name, or a spare
		}, last: 3,
		log: "level=INFO msg=\"removed a leftover file\" file=/d/IDENTITY.tmp\nlevel=INFO msg=\"removed a leftover file\" file=/d/" + journal2 +
			".tmp\nlevel=INFO msg=\"removed a leftover file\" file=/d/" + snap3 + ".tmp",
	},
	{
		name: "identity missing", folder: one, damage: func(f *folder) { f.remove("IDENTITY") },
		err: "/d/IDENTITY is missing, but the folder is in use: damaged" + giveUp,
	},
	{
		name: "identity damaged", folder: one, damage: func(f *folder) { f.change("IDENTITY", func([]byte) []byte { return []byte("{") }) },
		err: "/d/IDENTITY is damaged: unexpected end of JSON input" + giveUp,
	},
	{
		name: "identity changed", folder: one, damage: func(f *folder) {
			f.change("IDENTITY", func(b []byte) []byte { return bytes.Replace(b, []byte(`"node":2`), []byte(`"node":3`), 1) })
		},
		err: "/d/IDENTITY is damaged: checksum mismatch" + giveUp,
	},
	{
		name: "identity huge", folder: one, damage: func(f *folder) { f.change("IDENTITY", func([]byte) []byte { return make([]byte, 1<<20) }) },
		err: "/d/IDENTITY is damaged: 1048576 bytes, at most 4096 expected",
	},
	{
		name: "newer format", folder: one, damage: func(f *folder) {
			f.change("IDENTITY", func(b []byte) []byte { return bytes.Replace(b, []byte(`"format":3`), []byte(`"format":4`), 1) })
		},
		err: "/d/IDENTITY has format 4, this program knows up to 3: use a newer program",
	},
	{
		name: "another node's", folder: one, damage: func(f *folder) { f.o.Node = 5 },
		err: "/d belongs to node 2, started as node 5: start it as node 2, or choose another folder",
	},
	{
		name: "locked", folder: one, damage: func(f *folder) {
			d := open(f.t, f.o)
			f.t.Cleanup(func() { _ = d.Close() })
		},
		err: "data folder /d is locked by another process: stop the other node, or choose another folder",
	},
	{
		name: "not writable", folder: one, damage: func(f *folder) {
			f.fs.BeforeOp = func(op storagetest.Op) error {
				if op.Kind == "lock" {
					return fs.ErrPermission
				}
				return nil
			}
		},
		err: "data folder /d is not writable: lock /d/LOCK: permission denied: let this user write there, or choose another folder",
	},
	{
		name: "no such parent, and none can be made", folder: newFolder, damage: func(f *folder) {
			f.o.Dir = "/a/b"
			f.fs.BeforeOp = func(op storagetest.Op) error {
				if op.Kind == "mkdir" && op.Name == "/a" {
					return fs.ErrPermission
				}
				return nil
			}
		},
		err: "data folder /a/b can't be created: mkdir /a: permission denied: let this user write there, or choose another folder",
	},
}

// older returns a longer segment, of 320 bytes, from another folder.
func older(f *folder) []byte {
	other := one(f.t)
	other.use(func(d *storage.Disk) {
		for i := range uint64(3) {
			write(f.t, d, message(i+4, 1, 1, 0, 0, 0))
		}
	})
	return other.content(journal1)
}

// snapshotOf returns a snapshot at an index of another folder.
func snapshotOf(f *folder, index uint64) []byte {
	other := newFolder(f.t)
	other.use(func(d *storage.Disk) { snapshot(f.t, d, index, 1, "state") })
	return other.content(fmt.Sprintf("snapshot-%020d", index))
}

func TestRecovery(t *testing.T) {
	for _, c := range recoveries {
		t.Run(c.name, func(t *testing.T) {
			f := c.folder(t)
			if c.damage != nil {
				c.damage(f)
			}
			f.log.Reset()
			before := f.fs.Crash(100, nil)
			var m0, m1 runtime.MemStats
			runtime.ReadMemStats(&m0)
			d, err := storage.Open(f.o)
			runtime.ReadMemStats(&m1)
			allocated := m1.TotalAlloc - m0.TotalAlloc
			assert.True(t, allocated <= 1<<20, "Open allocated %d bytes", allocated)
			if c.err != "" {
				checkRefused(t, f, before, err, c.err)
				return
			}
			require.NoError(t, err)
			got := strings.TrimSpace(f.log.String())
			assert.Equal(t, c.log, got, "logged\n%s\nwant\n%s", got, c.log)
			first, _ := d.Log().FirstIndex()
			last, _ := d.Log().LastIndex()
			assert.Equal(t, [2]uint64{c.snapshot, c.last}, [2]uint64{first - 1, last}, "snapshot, last")
			write(t, d, message(c.last+1, 2, 9, 9, 0, c.last))
			require.NoError(t, d.Close())
			// The Disk works, and the next Open does not report the torn tail again.
			f.log.Reset()
			f.use(func(d *storage.Disk) {
				last, _ := d.Log().LastIndex()
				assert.Equal(t, c.last+2, last, "last index %d after going on from %d", last, c.last)
			})
			assert.NotContains(t, f.log.String(), `msg="truncated`)
		})
	}
}

// checkRefused checks the error, and that the folder is unchanged.
func checkRefused(t *testing.T, f *folder, before *storagetest.FS, err error, want string) {
	t.Helper()
	require.Error(t, err)
	require.Equal(t, want, err.Error())
	if f.log.Len() > 0 {
		t.Errorf("logged %s", &f.log)
	}
	f.fs.BeforeOp = nil
	was, err := before.List(f.o.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	is, errIs := f.fs.List(f.o.Dir)
	require.NoError(t, errors.Join(err, errIs))
	isLock := func(name string) bool { return name == "LOCK" }
	require.Equal(t, slices.DeleteFunc(is, isLock), slices.DeleteFunc(slices.Clone(was), isLock))
	for _, name := range was {
		var a, b []byte
		err := errors.Join(before.ModifyFile(f.path(name), func(data []byte) []byte { a = data; return data }),
			f.fs.ModifyFile(f.path(name), func(data []byte) []byte { b = data; return data }))
		require.NoError(t, err)
		assert.True(t, bytes.Equal(a, b), "%s was changed", name)
	}
}

// A power cut keeps the second page of a write and loses the first. The record in the second page
// does not come back behind a new record that fills the first.
func TestLaterPageOfATornWriteIsGone(t *testing.T) {
	f := newFolder(t)
	f.o.Sync = storage.SyncBatched
	fills := func(value byte) *raftpb.Message { // the rest of the first page, from 120
		m := message(2, 1, 1, 0, 0, 0)
		m.Entries[0].Data = bytes.Repeat([]byte{value}, 3936)
		return m
	}
	f.use(func(d *storage.Disk) {
		write(t, d, message(1, 1, 1, 1, 1, 0))
		write(t, d, fills(1), message(3, 1, 1, 0, 0, 0))
	})
	n := len(f.content(journal1))
	require.Equal(t, 4096+40, n, "the journal has %d bytes", n)
	f.change(journal1, func(b []byte) []byte { clear(b[120:4096]); return b })
	d := open(t, f.o)
	want(t, d, 1, 1, 1, 1, 0)
	write(t, d, fills(2))
	f.fs.Kill()
	f.use(func(d *storage.Disk) { want(t, d, 1, 2, 1, 1, 0) })
}

// A restart of the log at a snapshot replaces the entries after it, so the segments that held them
// are released with it.
func TestReplacedEntriesAreReleased(t *testing.T) {
	f := newFolder(t)
	f.o.SegmentSize = 100
	f.use(func(d *storage.Disk) {
		for i := range uint64(5) {
			write(t, d, message(i+1, 1, 1, 1, 1, 0))
		}
		snapshot(t, d, 2, 2, "state at 2")
		write(t, d, restart(2, 2))
		write(t, d, message(3, 1, 2, 2, 0, 2))
		require.NoError(t, d.Release(2))
		names, err := f.fs.List(f.o.Dir)
		require.NoError(t, err)
		names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "journal-") || strings.HasSuffix(name, ".tmp") })
		assert.LessOrEqual(t, len(names), 2, "%q are left", names)
	})
}

// A segment that somebody has deleted is not written over when it is released.
func TestReleaseOfAMissingSegment(t *testing.T) {
	f := newFolder(t)
	f.o.SegmentSize, f.o.Sync = 100, storage.SyncBatched
	f.use(func(d *storage.Disk) {
		for i := range uint64(9) {
			write(t, d, message(i+1, 1, 1, 1, 1, i))
			if i == 3 {
				snapshot(t, d, 2, 1, "state at 2")
				f.remove(journal1)
				require.NoError(t, d.Release(2))
			}
		}
	})
	f.use(func(d *storage.Disk) { want(t, d, 3, 9, 1, 1, 8) })
}
