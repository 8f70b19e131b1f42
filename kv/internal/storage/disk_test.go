package storage_test

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/testing/protocmp"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
)

func open(t testing.TB, opts storage.Options) *storage.Disk {
	t.Helper()
	opts.Load = loadState
	d, err := storage.Open(opts)
	require.NoError(t, err)
	return d
}

// appendMessage returns a MsgStorageAppend with n entries starting at index first. It has no hard
// state if term is 0.
func appendMessage(first, n, entryTerm, term, vote, commit uint64) *raftpb.Message {
	m := &raftpb.Message{Type: raftpb.MsgStorageAppend.Enum()}
	for i := range n {
		m.Entries = append(m.Entries, &raftpb.Entry{
			Index: new(first + i),
			Term:  new(entryTerm),
			Type:  raftpb.EntryNormal.Enum(),
			Data:  []byte{byte(first + i), byte(entryTerm)},
		})
	}
	if term > 0 {
		m.Term = new(term)
		m.Vote = new(vote)
		m.Commit = new(commit)
	}
	return m
}

func meta(index, term uint64) *raftpb.SnapshotMetadata {
	return &raftpb.SnapshotMetadata{
		Index:     new(index),
		Term:      new(term),
		ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}},
	}
}

func resetMessage(index, term uint64) *raftpb.Message {
	m := appendMessage(0, 0, 0, term, 0, index)
	m.Snapshot = &raftpb.Snapshot{Metadata: meta(index, term)}
	return m
}

func write(t testing.TB, d *storage.Disk, messages ...*raftpb.Message) {
	t.Helper()
	require.NoError(t, d.Write(messages))
}

func saveSnapshot(t testing.TB, d *storage.Disk, index, term uint64, text string) {
	t.Helper()
	require.NoError(t, trySaveSnapshot(d, index, writeState(index, term, text)))
}

// trySaveSnapshot saves the output of write as the snapshot at index.
func trySaveSnapshot(d *storage.Disk, index uint64, write func(io.Writer) error) error {
	file, err := d.CreateSnapshot()
	if err != nil {
		return err
	}
	defer file.Discard()
	if err := write(file); err != nil {
		return err
	}
	return file.Commit(index)
}

// writeState returns a function that writes a snapshot in the format that loadState reads.
func writeState(index, term uint64, text string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%d %d %08x %s", index, term, crc32.ChecksumIEEE([]byte(text)), text)
		return err
	}
}

// loadedState is the text of the snapshot that loadState read last.
var loadedState string

func loadState(data io.Reader) (*raftpb.SnapshotMetadata, error) {
	all, err := io.ReadAll(data)
	var index, term uint64
	var sum uint32
	if n, _ := fmt.Sscanf(string(all), "%d %d %x", &index, &term, &sum); n < 3 {
		return nil, errors.New("no state")
	}
	loadedState = strings.SplitN(string(all), " ", 4)[3]
	if crc32.ChecksumIEEE([]byte(loadedState)) != sum {
		return nil, errors.New("checksum mismatch")
	}
	return meta(index, term), err
}

// requireLog checks the range of the recovered log, which starts after the snapshot, and the hard
// state.
func requireLog(t testing.TB, d *storage.Disk, first, last, term, vote, commit uint64) {
	t.Helper()
	l := d.Log()
	gotFirst, _ := l.FirstIndex()
	gotLast, _ := l.LastIndex()
	hs, _, _ := l.InitialState()
	got := []uint64{gotFirst, gotLast, hs.GetTerm(), hs.GetVote(), hs.GetCommit()}
	require.Equal(t, []uint64{first, last, term, vote, commit}, got, "first, last, term, vote, commit")
}

func TestWriteAndReopen(t *testing.T) {
	for _, policy := range []string{storage.SyncBatched, storage.SyncNever} {
		t.Run(policy, func(t *testing.T) {
			opts := storage.Options{Dir: filepath.Join(t.TempDir(), "a", "node"), Sync: policy, Node: 1, SegmentSize: 200}
			d := open(t, opts)
			requireLog(t, d, 1, 0, 0, 0, 0)
			incarnation := d.Incarnation()
			write(t, d, appendMessage(1, 3, 1, 1, 2, 0), appendMessage(4, 2, 1, 0, 0, 0))
			write(t, d, appendMessage(0, 0, 0, 1, 2, 4))
			require.NoError(t, d.Close())
			require.ErrorIs(t, d.Write(nil), storage.ErrClosed, "Write after Close")

			d = open(t, opts)
			requireLog(t, d, 1, 5, 1, 2, 4)
			require.Equal(t, incarnation, d.Incarnation())
			require.NotZero(t, incarnation)
			write(t, d, appendMessage(5, 3, 2, 2, 3, 4)) // replaces a conflicting entry
			saveSnapshot(t, d, 4, 1, "state at 4")
			require.NoError(t, d.Close())

			d = open(t, opts)
			requireLog(t, d, 5, 7, 2, 3, 4)
			es, err := d.Log().Entries(5, 8, 1<<20)
			require.NoError(t, err)
			require.Equal(t, "", cmp.Diff(appendMessage(5, 3, 2, 0, 0, 0).Entries, es, protocmp.Transform()))
			_, cs, _ := d.Log().InitialState()
			require.Equal(t, "", cmp.Diff(meta(4, 1).GetConfState(), cs, protocmp.Transform()))
			require.Equal(t, "state at 4", loadedState)
			saveSnapshot(t, d, 20, 3, "state at 20")
			write(t, d, resetMessage(20, 3), appendMessage(21, 1, 3, 0, 0, 0))
			require.NoError(t, errors.Join(d.Release(20), d.Close()))

			d = open(t, opts)
			requireLog(t, d, 21, 21, 3, 0, 20)
			require.NoError(t, d.Close())
			checkPermissions(t, opts.Dir)
		})
	}
}

// A torn tail that recovery has truncated must not reappear after a new record of the same length.
// The new record ends exactly at the end of a page and of a segment, so no padding overwrites the
// old tail.
func TestTruncatedTailDoesNotReappear(t *testing.T) {
	f := newTestDir(t)
	f.opts.Sync = storage.SyncBatched
	fill := appendMessage(2, 1, 1, 0, 0, 0)
	f.withDisk(func(d *storage.Disk) {
		write(t, d, appendMessage(1, 1, 1, 1, 1, 0))
		const end = 120         // offset of the end of the record above
		const framing = 24 + 16 // overhead of a record with one such entry
		fill.Entries[0].Data = make([]byte, 4096-end-framing)
		// Both records share one fsync, so neither proves that the other was synced.
		write(t, d, fill, appendMessage(3, 1, 1, 0, 0, 0))
	})
	n := len(f.content(segment1))
	require.Equal(t, 4096+40, n, "entry 3 must start on a page boundary")
	f.modify(segment1, flipBit(150)) // inside the record of entry 2
	f.opts.SegmentSize = 4096
	d := open(t, f.opts)
	last, _ := d.Log().LastIndex()
	require.EqualValues(t, 1, last, "last index after truncation")
	write(t, d, fill)
	f.fs.Kill()
	f.withDisk(func(d *storage.Disk) {
		last, _ := d.Log().LastIndex()
		require.EqualValues(t, 2, last, "the truncated entry has reappeared")
	})
}

// Segments are preallocated, so most fsyncs cover only overwrites. Writes end on a page boundary so
// that the kernel need not read the rest of the page. SyncNever needs neither.
func TestSegmentsArePreallocated(t *testing.T) {
	for _, policy := range []string{storage.SyncBatched, storage.SyncNever} {
		f := newTestDir(t)
		f.opts.Sync = policy
		f.opts.SegmentSize = 0
		grown := 0
		f.withDisk(func(d *storage.Disk) {
			size := len(f.content(segment1))
			f.fs.BeforeOp = func(op storagetest.Op) error {
				endsMidPage := (op.Offset+int64(len(op.Data)))%4096 != 0
				if op.Kind == "write" && endsMidPage && policy != storage.SyncNever {
					t.Errorf("%s: %v does not end on a page boundary", policy, op)
				}
				return nil
			}
			for i := range uint64(200) {
				write(t, d, appendMessage(i+1, 1, 1, 1, 1, 0))
				if now := len(f.content(segment1)); now != size {
					size = now
					grown++
				}
			}
			assert.LessOrEqual(t, d.Stats().Bytes, uint64(10000), policy)
		})
		if want := map[bool]int{true: 200, false: 1}[policy == storage.SyncNever]; grown != want {
			t.Errorf("%s: the file grew %d times, want %d", policy, grown, want)
		}
		size := len(f.content(segment1))
		assert.LessOrEqual(t, size, 10000, "%s: %d bytes after Close", policy, size)
	}
}

// Preallocation is not worth its zeros after a large write, or if they take the last free space.
func TestPreallocationIsSkipped(t *testing.T) {
	for name, tt := range map[string]struct {
		entrySize int
		capacity  int64
	}{
		"large write": {entrySize: 300 << 10},
		"low space":   {entrySize: 100, capacity: tinyDisk},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTestDir(t)
			f.opts.SegmentSize = 0
			f.fs.SetCapacity(tt.capacity)
			writeEntry(t, open(t, f.opts), 1, tt.entrySize)
			assert.LessOrEqual(t, len(f.content(segment1)), tt.entrySize+pageBytes)
		})
	}
}

// A write is synced if Raft acknowledges any of its messages. Other fsyncs would only cost time.
func TestWhichWritesAreSynced(t *testing.T) {
	entry := appendMessage(3, 1, 1, 0, 0, 0)
	commit := appendMessage(0, 0, 0, 1, 0, 2)
	for name, tt := range map[string]struct {
		messages []*raftpb.Message
		sync     string
		want     uint64
	}{
		"entry":                     {messages: []*raftpb.Message{entry}, want: 1},
		"entry, then commit index":  {messages: []*raftpb.Message{entry, commit}, want: 1},
		"new term without a vote":   {messages: []*raftpb.Message{appendMessage(0, 0, 0, 2, 0, 0)}, want: 1},
		"snapshot in the same term": {messages: []*raftpb.Message{resetMessage(9, 1)}, want: 1},
		"commit index":              {messages: []*raftpb.Message{commit}},
		"only responses":            {messages: []*raftpb.Message{{Responses: []*raftpb.Message{{}}}}},
		"entry with sync=never":     {messages: []*raftpb.Message{entry}, sync: storage.SyncNever},
	} {
		t.Run(name, func(t *testing.T) {
			f := newTestDir(t)
			f.opts.Sync = tt.sync
			d := open(t, f.opts)
			write(t, d, appendMessage(1, 2, 1, 1, 0, 0))
			saveSnapshot(t, d, 9, 1, "state at 9")
			before := d.Stats().Fsyncs
			write(t, d, tt.messages...)
			assert.Equal(t, tt.want, d.Stats().Fsyncs-before)
		})
	}
}

// The write that starts a segment waits for no fsync of the previous one, which is durable already.
func TestDurableSegmentIsNotSyncedAgain(t *testing.T) {
	f := newTestDir(t)
	d := open(t, f.opts)
	writeEntry(t, d, 1, int(f.opts.SegmentSize))
	before := d.Stats().Fsyncs
	writeEntry(t, d, 2, 10)
	assert.EqualValues(t, 2, d.Stats().Fsyncs-before, "one for the new segment, and one for the entry")
}

// Only a full disk is waited for, and only until the node shuts down.
func TestFailedWriteIsNotRetried(t *testing.T) {
	t.Run("I/O error", func(t *testing.T) {
		f := newTestDir(t)
		d := open(t, f.opts)
		f.failOnce("write", syscall.EIO)
		assert.ErrorIs(t, d.Write([]*raftpb.Message{appendMessage(1, 1, 1, 1, 1, 0)}), syscall.EIO)
	})
	t.Run("full disk after StopWaiting", func(t *testing.T) {
		f := newTestDir(t)
		d := open(t, f.opts)
		d.StopWaiting()
		f.failOnce("write", syscall.ENOSPC)
		err := d.Write([]*raftpb.Message{appendMessage(1, 1, 1, 1, 1, 0)})
		require.ErrorIs(t, err, storage.ErrNoSpace)
		assert.EqualError(t, d.Close(), err.Error(), "Close must name the cause only once")
	})
	t.Run("full disk in Open", func(t *testing.T) {
		f := newTestDir(t)
		f.fs.SetCapacity(1)
		_, err := storage.Open(f.opts)
		assert.ErrorIs(t, err, storage.ErrNoSpace)
	})
}

// A snapshot removes only the previous one, and does not mind if an operator has done so to make room.
func TestSnapshotReplacesThePreviousOne(t *testing.T) {
	f := newTestDir(t)
	d := open(t, f.opts)
	ops := f.opsOf(func() { saveSnapshot(t, d, 2, 1, "state at 2") })
	assert.NotContains(t, strings.Join(ops, "\n"), "remove", "the first snapshot")

	f.remove(snapshot2)
	saveSnapshot(t, d, 3, 1, "state at 3")
	assert.Empty(t, f.log.String())
}

// The spares of a large store would take up its space long after it has shrunk.
func TestSparesShrinkWithTheSnapshot(t *testing.T) {
	f := newTestDir(t)
	f.opts.Sync = storage.SyncBatched
	f.opts.SegmentSize = 16 << 10
	countSpares := func() int {
		names, err := f.fs.List(f.opts.Dir)
		require.NoError(t, err)
		return len(slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".tmp") }))
	}
	f.withDisk(func(d *storage.Disk) {
		const last = 100
		for index := uint64(1); index <= last; index++ {
			m := appendMessage(index, 1, 1, 1, 0, index)
			m.Entries[0].Data = make([]byte, 1000)
			write(t, d, m)
		}
		saveSnapshot(t, d, last-1, 1, strings.Repeat("x", 60<<10))
		require.NoError(t, d.Release(last-1))
		assert.Equal(t, 4, countSpares(), "after a snapshot of almost four segments")

		saveSnapshot(t, d, last, 1, "small")
		require.NoError(t, d.Release(last))
		assert.Equal(t, 1, countSpares(), "after a small snapshot")
	})
}

// A node may receive snapshots from two leaders while it saves one of its own.
func TestOverlappingSnapshotFiles(t *testing.T) {
	f := newTestDir(t)
	f.withDisk(func(d *storage.Disk) {
		var files []*storage.SnapshotFile
		var contents []string
		for _, text := range []string{"discarded", "committed", "abandoned"} {
			file, err := d.CreateSnapshot()
			require.NoError(t, err)
			var content strings.Builder
			require.NoError(t, writeState(7, 1, text)(io.MultiWriter(file, &content)))
			require.NoError(t, file.Flush())
			files = append(files, file)
			contents = append(contents, content.String())
		}
		files[0].Discard()
		require.NoError(t, files[1].Commit(7))
		files[1].Discard() // has no effect

		var latest strings.Builder
		require.NoError(t, d.ReadSnapshot(func(r io.Reader) error {
			_, err := io.Copy(&latest, r)
			return err
		}))
		assert.Equal(t, contents[1], latest.String())
	})
	f.withDisk(func(*storage.Disk) {
		names, err := f.fs.List(f.opts.Dir)
		require.NoError(t, err)
		assert.NotContains(t, strings.Join(names, " "), ".tmp", "recovery must remove the abandoned file")
	})
}

// In the steady state, the WAL recycles released segments and no file grows. Close removes the
// spares.
func TestReleasedSegmentsAreRecycled(t *testing.T) {
	f := newTestDir(t)
	f.opts.Sync = storage.SyncBatched
	f.opts.SegmentSize = 16 << 10
	f.opts.SnapshotThreshold = 50 << 10
	created := 0
	index := uint64(0)
	f.fs.BeforeOp = func(op storagetest.Op) error {
		if op.Kind == "create" && strings.Contains(op.Name, segmentPrefix) {
			created++
		}
		return nil
	}
	files := func() (names []string, bytes uint64) {
		all, err := f.fs.List(f.opts.Dir)
		require.NoError(t, err)
		for _, name := range all {
			if strings.HasPrefix(name, segmentPrefix) {
				names = append(names, name)
				bytes = bytes + uint64(len(f.content(name)))
			}
		}
		return names, bytes
	}
	f.withDisk(func(d *storage.Disk) {
		var size uint64
		for round := range 40 {
			for range 50 { // about 1 KiB each: a little more than three segments
				index++
				m := appendMessage(index, 1, 1, 1, 0, index)
				m.Entries[0].Data = make([]byte, 1000)
				write(t, d, m)
			}
			saveSnapshot(t, d, index, 1, "state")
			require.NoError(t, d.Release(index))
			names, bytes := files()
			if round == 10 {
				created = 0
				size = bytes
			}
			if round > 10 && (created > 0 || bytes > size+4<<10) {
				t.Fatalf("round %d: %d files created, %d bytes in %v, previously %d bytes", round, created, bytes, names, size)
			}
		}
	})
	names, _ := files()
	if slices.ContainsFunc(names, func(name string) bool { return strings.HasSuffix(name, ".tmp") }) {
		t.Errorf("spares remain after Close: %v", names)
	}
	f.log.Reset()
	f.withDisk(func(d *storage.Disk) { requireLog(t, d, index+1, index, 1, 0, index) })
	if f.log.Len() > 0 {
		t.Errorf("unexpected log output: %s", &f.log)
	}
}

// Snapshots, Release and Stats run concurrently with Write.
func TestConcurrentUse(t *testing.T) {
	testutil.SkipIfShort(t)
	d := open(t, storage.Options{Dir: t.TempDir(), Node: 1, Sync: storage.SyncBatched, SegmentSize: 4 << 10})
	const n = 300
	done := make(chan struct{})
	var others sync.WaitGroup
	var written atomic.Uint64
	others.Go(func() {
		for last := uint64(0); last < n; {
			if index := written.Load(); index > last {
				last = index
				saveSnapshot(t, d, last, 1, "state")
				if err := d.Release(last); err != nil {
					t.Error(err)
					return
				}
			} else {
				runtime.Gosched()
			}
		}
	})
	others.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			if s := d.Stats(); s.Bytes == 0 {
				t.Error("nothing written")
				return
			}
		}
	})
	for i := range uint64(n) {
		write(t, d, appendMessage(i+1, 1, 1, 1, 1, i+1))
		written.Store(i + 1)
	}
	close(done)
	others.Wait()
	s := d.Stats()
	if s.Fsyncs < n || s.Bytes == 0 {
		t.Errorf("%+v", s)
	}
	require.NoError(t, d.Close())
}

// A directory can be open only once at a time, even within one process.
func TestDirectoryIsLocked(t *testing.T) {
	opts := storage.Options{Dir: t.TempDir(), Node: 1}
	d := open(t, opts)
	_, err := storage.Open(opts)
	require.ErrorIs(t, err, storage.ErrLocked, "second Open")
	require.NoError(t, d.Close())
	d = open(t, opts)
	require.NoError(t, d.Close())
}

func TestDirectoryPathIsAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	_, err := storage.Open(storage.Options{Dir: path, Node: 1})
	want := "data directory " + path + " is not writable: open " + path + "/LOCK: not a directory" + writeAccessAdvice
	require.Error(t, err)
	require.Equal(t, want, err.Error())
}

func TestInvalidOptions(t *testing.T) {
	for _, c := range []struct {
		opts storage.Options
		want string
	}{
		{storage.Options{Node: 1}, "storage: Options.Dir must be set"},
		{storage.Options{Dir: "x"}, "storage: Options.Node must not be 0"},
		{storage.Options{Dir: "x", Node: 1, Sync: "often"}, `storage: Options.Sync="often" must be batched or never`},
		{storage.Options{Dir: "x", Node: 1, SegmentSize: -1}, "storage: Options.SegmentSize=-1 must not be negative"},
	} {
		_, err := storage.Open(c.opts)
		require.Error(t, err)
		require.Equal(t, c.want, err.Error())
	}
}

func TestInvalidSnapshots(t *testing.T) {
	d := open(t, storage.Options{Dir: t.TempDir(), Node: 1})
	defer func() { _ = d.Close() }()
	saveSnapshot(t, d, 5, 1, "state")
	require.EqualError(t, trySaveSnapshot(d, 4, writeState(1, 1, "")),
		"cannot save a snapshot at index 4: the latest snapshot is at index 5")
	require.Error(t, trySaveSnapshot(d, 0, writeState(1, 1, "")), "index 0 was accepted")
	saveSnapshot(t, d, 5, 1, "the same index is allowed")
	err := d.Write([]*raftpb.Message{resetMessage(9, 1)})
	assert.Error(t, err)
	assert.True(t, strings.HasSuffix(err.Error(), ": cannot reset the log to index 9: no saved snapshot covers it"))
	again := d.Write(nil)
	require.EqualError(t, again, err.Error(), "the error must be fatal")
}

// Two snapshots from the leader can arrive before the WAL has recorded the first.
func TestConsecutiveSnapshots(t *testing.T) {
	dir := t.TempDir()
	d := open(t, storage.Options{Dir: dir, Node: 1})
	write(t, d, appendMessage(1, 3, 1, 1, 0, 3))
	saveSnapshot(t, d, 10, 2, "first")
	saveSnapshot(t, d, 20, 2, "second")
	write(t, d, resetMessage(10, 2), appendMessage(11, 2, 2, 0, 0, 0), resetMessage(20, 2),
		appendMessage(21, 1, 2, 0, 0, 0))
	require.NoError(t, d.Close())
	d = open(t, storage.Options{Dir: dir, Node: 1})
	requireLog(t, d, 21, 21, 2, 0, 20)
	require.Equal(t, "second", loadedState)
	require.NoError(t, d.Close())
}

func TestClusterID(t *testing.T) {
	opts := storage.Options{Dir: t.TempDir(), Node: 1}
	d := open(t, opts)
	require.NoError(t, errors.Join(d.SetClusterID(7), d.SetClusterID(7), d.Close()))
	d = open(t, opts)
	defer func() { _ = d.Close() }()
	require.EqualValues(t, 7, d.ClusterID())
	err := d.SetClusterID(8)
	want := opts.Dir + " belongs to cluster 7, not 8; choose another directory"
	require.Error(t, err)
	require.Equal(t, want, err.Error())
}

// The data of a removed node stays until another node opens the directory, which may be a mount
// point. That node starts with an empty log, even if an earlier attempt failed halfway.
func TestAbandonedDirectory(t *testing.T) {
	f := threeSegments(t)
	f.withDisk(func(d *storage.Disk) {
		saveSnapshot(t, d, 3, 1, "state at 3")
		require.NoError(t, d.Abandon())
	})
	f.remove(segment2)
	owner, err := storage.ReadNodeID(f.opts.FS, f.opts.Dir)
	require.NoError(t, err)
	require.Zero(t, owner)
	f.opts.Node = 9
	for range 2 {
		f.withDisk(func(d *storage.Disk) { requireLog(t, d, 1, 0, 0, 0, 0) })
	}
}

// BenchmarkWrite writes one message with one entry at a time, into the temporary directory. With
// sync=never, its MB/s is that of the page cache, not of the disk.
func BenchmarkWrite(b *testing.B) {
	for _, policy := range []string{storage.SyncBatched, storage.SyncNever} {
		for _, size := range []int{256, 1 << 20} {
			b.Run(fmt.Sprintf("sync=%s/entry-size=%d", policy, size), func(b *testing.B) {
				d := open(b, storage.Options{Dir: b.TempDir(), Node: 1, Sync: policy})
				m := appendMessage(1, 1, 1, 0, 0, 0)
				m.Entries[0].Data = make([]byte, size)
				messages := []*raftpb.Message{m}
				saveSnapshot(b, d, 1<<40, 1, "state") // lets Release drop segments
				b.SetBytes(int64(size))
				b.ReportAllocs()
				index := uint64(0)
				for b.Loop() {
					index++
					*m.Entries[0].Index = index
					if err := d.Write(messages); err != nil {
						b.Fatal(err)
					}
					if index%64 == 0 {
						if err := d.Release(index); err != nil {
							b.Fatal(err)
						}
					}
				}
				c := d.Stats()
				b.ReportMetric(float64(c.Bytes)/float64(index)/float64(size), "written/byte")
				b.ReportMetric(float64(c.Fsyncs)/float64(index), "fsyncs/op")
				if err := d.Close(); err != nil {
					b.Fatal(err)
				}
			})
		}
	}
}

func checkPermissions(t *testing.T, dir string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s is accessible to other users: %v", path, info.Mode())
		}
		return err
	})
	require.NoError(t, err)
}

// Saving a snapshot again at the same index does not remove it.
func TestSnapshotSavedTwice(t *testing.T) {
	disk := storagetest.New()
	opts := storage.Options{Dir: "/d", FS: disk, Node: 1}
	d := open(t, opts)
	write(t, d, appendMessage(1, 5, 1, 1, 0, 5))
	saveSnapshot(t, d, 5, 1, "a")
	saveSnapshot(t, d, 5, 1, "a")
	require.NoError(t, d.Release(5))
	require.NoError(t, d.Close())
	names, err := disk.List("/d")
	require.NoError(t, err)
	assert.Contains(t, names, "snapshot-00000000000000000005")
	require.NoError(t, open(t, opts).Close())
}

// After a snapshot has failed, its partial file no longer counts toward the free space.
func TestFreeSpaceAfterAFailedSnapshot(t *testing.T) {
	disk := storagetest.New()
	disk.SetCapacity(1 << 30)
	d := open(t, storage.Options{Dir: "/d", FS: disk, Node: 1})
	broken := errors.New("state machine failed")
	require.ErrorIs(t, trySaveSnapshot(d, 5, func(w io.Writer) error {
		_, err := w.Write(make([]byte, 1<<20))
		return errors.Join(err, broken)
	}), broken)
	d.CheckSpace()
	got := d.Space().Free
	want, err := disk.Free("/d")
	require.NoError(t, err)
	assert.Equal(t, want, got)
	require.NoError(t, d.Close())
}

// If the node crashes before the log is reset to a snapshot from a later term, recovery does not
// carry the old vote into that term.
func TestSnapshotFromLaterTermClearsVote(t *testing.T) {
	opts := storage.Options{Dir: "/d", FS: storagetest.New(), Node: 1}
	d := open(t, opts)
	write(t, d, appendMessage(1, 5, 2, 2, 3, 5))
	saveSnapshot(t, d, 9, 4, "a")
	require.NoError(t, d.Close())
	d = open(t, opts)
	requireLog(t, d, 10, 9, 4, 0, 9)
	require.NoError(t, d.Close())
}

// A vote survives a power loss, even if the term did not change with it.
func TestVoteIsDurable(t *testing.T) {
	disk := storagetest.New()
	opts := storage.Options{Dir: "/d", FS: disk, Node: 1, Sync: storage.SyncBatched}
	d := open(t, opts)
	write(t, d, appendMessage(0, 0, 0, 2, 0, 0))
	write(t, d, appendMessage(0, 0, 0, 2, 3, 0))
	opts.FS = disk.Crash(0, nil)
	requireLog(t, open(t, opts), 1, 0, 2, 3, 0)
	require.NoError(t, d.Close())
}
