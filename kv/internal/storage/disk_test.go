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

func open(t testing.TB, o storage.Options) *storage.Disk {
	t.Helper()
	o.Load = load
	d, err := storage.Open(o)
	require.NoError(t, err)
	return d
}

// message returns a MsgStorageAppend. It has no entries if first is 0, and no hard state
// if term is 0.
func message(first, n, entryTerm, term, vote, commit uint64) *raftpb.Message {
	m := &raftpb.Message{Type: raftpb.MsgStorageAppend.Enum()}
	for i := range n {
		m.Entries = append(m.Entries, &raftpb.Entry{
			Index: new(first + i), Term: new(entryTerm), Type: raftpb.EntryNormal.Enum(), Data: []byte{byte(first + i), byte(entryTerm)},
		})
	}
	if term > 0 {
		m.Term, m.Vote, m.Commit = new(term), new(vote), new(commit)
	}
	return m
}

func meta(index, term uint64) *raftpb.SnapshotMetadata {
	return &raftpb.SnapshotMetadata{Index: new(index), Term: new(term), ConfState: &raftpb.ConfState{Voters: []uint64{1, 2, 3}}}
}

func restart(index, term uint64) *raftpb.Message {
	m := message(0, 0, 0, term, 0, index)
	m.Snapshot = &raftpb.Snapshot{Metadata: meta(index, term)}
	return m
}

func write(t testing.TB, d *storage.Disk, messages ...*raftpb.Message) {
	t.Helper()
	require.NoError(t, d.Write(messages))
}

func snapshot(t testing.TB, d *storage.Disk, index, term uint64, text string) {
	t.Helper()
	require.NoError(t, d.SaveSnapshot(meta(index, term), save(index, term, text)))
}

// save writes a state that load accepts.
func save(index, term uint64, text string) func(io.Writer) error {
	return func(w io.Writer) error {
		_, err := fmt.Fprintf(w, "%d %d %08x %s", index, term, crc32.ChecksumIEEE([]byte(text)), text)
		return err
	}
}

// loaded is the text of the last snapshot.
var loaded string

func load(data io.Reader) (*raftpb.SnapshotMetadata, error) {
	all, err := io.ReadAll(data)
	var index, term uint64
	var sum uint32
	if n, _ := fmt.Sscanf(string(all), "%d %d %x", &index, &term, &sum); n < 3 {
		return nil, errors.New("no state")
	}
	loaded = strings.SplitN(string(all), " ", 4)[3]
	if crc32.ChecksumIEEE([]byte(loaded)) != sum {
		return nil, errors.New("checksum mismatch")
	}
	return meta(index, term), err
}

// want checks the range of the log, which begins after the snapshot, and the hard state.
func want(t testing.TB, d *storage.Disk, first, last, term, vote, commit uint64) {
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
			o := storage.Options{Dir: filepath.Join(t.TempDir(), "a", "node"), Sync: policy, Node: 1, SegmentSize: 200}
			d := open(t, o)
			want(t, d, 1, 0, 0, 0, 0)
			incarnation := d.Incarnation()
			write(t, d, message(1, 3, 1, 1, 2, 0), message(4, 2, 1, 0, 0, 0))
			write(t, d, message(0, 0, 0, 1, 2, 4))
			require.NoError(t, d.Close())
			require.ErrorIs(t, d.Write(nil), storage.ErrClosed, "Write after Close")

			d = open(t, o)
			want(t, d, 1, 5, 1, 2, 4)
			require.Equal(t, incarnation, d.Incarnation())
			require.NotZero(t, incarnation)
			write(t, d, message(5, 3, 2, 2, 3, 4)) // replaces a conflicting entry
			snapshot(t, d, 4, 1, "state at 4")
			require.NoError(t, d.Close())

			d = open(t, o)
			want(t, d, 5, 7, 2, 3, 4)
			es, err := d.Log().Entries(5, 8, 1<<20)
			require.NoError(t, err)
			require.Equal(t, "", cmp.Diff(message(5, 3, 2, 0, 0, 0).Entries, es, protocmp.Transform()))
			_, cs, _ := d.Log().InitialState()
			require.Equal(t, "", cmp.Diff(meta(4, 1).GetConfState(), cs, protocmp.Transform()))
			require.Equal(t, "state at 4", loaded)
			snapshot(t, d, 20, 3, "state at 20")
			write(t, d, restart(20, 3), message(21, 1, 3, 0, 0, 0))
			require.NoError(t, errors.Join(d.Release(20), d.Close()))

			d = open(t, o)
			want(t, d, 21, 21, 3, 0, 20)
			require.NoError(t, d.Close())
			checkModes(t, o.Dir)
		})
	}
}

// A torn tail that was cut off must not reappear behind a new record of the same length.
// The tail ends at the end of a page and of a segment, so no zeros follow it.
func TestCutOffStaysOff(t *testing.T) {
	f := newFolder(t)
	f.o.Sync = storage.SyncBatched
	fill := message(2, 1, 1, 0, 0, 0)
	f.use(func(d *storage.Disk) {
		write(t, d, message(1, 1, 1, 1, 1, 0))
		const end, framing = 120, 24 + 16 // end of the first record, and overhead of a record with such an entry
		fill.Entries[0].Data = make([]byte, 4096-end-framing)
		write(t, d, fill, message(3, 1, 1, 0, 0, 0)) // in one fsync, so neither record proves the other durable
	})
	n := len(f.content(journal1))
	require.Equal(t, 4096+40, n, "%d bytes: entry 3 does not begin with a page", n)
	f.change(journal1, flip(150)) // inside the record of entry 2
	f.o.SegmentSize = 4096
	d := open(t, f.o)
	last, _ := d.Log().LastIndex()
	require.EqualValues(t, 1, last, "last index %d after the cut", last)
	write(t, d, fill)
	f.fs.Kill()
	f.use(func(d *storage.Disk) {
		last, _ := d.Log().LastIndex()
		require.EqualValues(t, 2, last, "last index %d: what was cut off is there again", last)
	})
}

// Most fsyncs only overwrite, because a segment grows ahead of its data. Writes end with a page,
// so that the kernel need not read the rest of it. SyncNever does not need that.
func TestSegmentsGrowAhead(t *testing.T) {
	for _, policy := range []string{storage.SyncBatched, storage.SyncNever} {
		f := newFolder(t)
		f.o.Sync = policy
		f.o.SegmentSize = 0
		grown := 0
		f.use(func(d *storage.Disk) {
			size := len(f.content(journal1))
			f.fs.BeforeOp = func(o storagetest.Op) error {
				if end := o.Offset + int64(len(o.Data)); o.Kind == "write" && end%4096 != 0 && policy != storage.SyncNever {
					t.Errorf("%s: %v ends within a page", policy, o)
				}
				return nil
			}
			for i := range uint64(200) {
				write(t, d, message(i+1, 1, 1, 1, 1, 0))
				if now := len(f.content(journal1)); now != size {
					size = now
					grown++
				}
			}
			assert.LessOrEqual(t, d.Stats().Bytes, uint64(10000), policy)
		})
		if want := map[bool]int{true: 200, false: 1}[policy == storage.SyncNever]; grown != want {
			t.Errorf("%s: the file grew %d times, want %d", policy, grown, want)
		}
		size := len(f.content(journal1))
		assert.LessOrEqual(t, size, 10000, "%s: %d bytes after Close", policy, size)
	}
}

// In a steady state the journal reuses released segments, and no file grows. Close
// removes the spares.
func TestReleasedSegmentsAreWrittenOver(t *testing.T) {
	f := newFolder(t)
	f.o.Sync, f.o.SegmentSize = storage.SyncBatched, 16<<10
	created, index := 0, uint64(0)
	f.fs.BeforeOp = func(op storagetest.Op) error {
		if op.Kind == "create" && strings.Contains(op.Name, "journal-") {
			created++
		}
		return nil
	}
	files := func() (names []string, bytes uint64) {
		all, err := f.fs.List(f.o.Dir)
		require.NoError(t, err)
		for _, name := range all {
			if strings.HasPrefix(name, "journal-") {
				names, bytes = append(names, name), bytes+uint64(len(f.content(name)))
			}
		}
		return names, bytes
	}
	f.use(func(d *storage.Disk) {
		var size uint64
		for round := range 40 {
			for range 50 { // about 1 KiB each: a little more than three segments
				index++
				m := message(index, 1, 1, 1, 0, index)
				m.Entries[0].Data = make([]byte, 1000)
				write(t, d, m)
			}
			snapshot(t, d, index, 1, "state")
			require.NoError(t, d.Release(index))
			names, bytes := files()
			if round == 10 {
				created, size = 0, bytes
			}
			if round > 10 && (created > 0 || bytes > size+4<<10) {
				t.Fatalf("round %d: %d files created, %d bytes in %v, which were %d", round, created, bytes, names, size)
			}
		}
	})
	if names, _ := files(); slices.ContainsFunc(names, func(n string) bool { return strings.HasSuffix(n, ".tmp") }) {
		t.Errorf("left %v", names)
	}
	f.log.Reset()
	f.use(func(d *storage.Disk) { want(t, d, index+1, index, 1, 0, index) })
	if f.log.Len() > 0 {
		t.Errorf("logged %s", &f.log)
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
				snapshot(t, d, last, 1, "state")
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
		write(t, d, message(i+1, 1, 1, 1, 1, i+1))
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

// A folder can be opened only once, even within a process.
func TestLockOfTheOS(t *testing.T) {
	o := storage.Options{Dir: t.TempDir(), Node: 1}
	d := open(t, o)
	_, err := storage.Open(o)
	require.ErrorIs(t, err, storage.ErrLocked, "second Open")
	require.NoError(t, d.Close())
	d = open(t, o)
	require.NoError(t, d.Close())
}

func TestFolderThatIsAFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, nil, 0o600))
	_, err := storage.Open(storage.Options{Dir: path, Node: 1})
	want := "data folder " + path + " is not writable: open " + path + "/LOCK: not a directory: let this user write there, or choose another folder"
	require.Error(t, err)
	require.Equal(t, want, err.Error())
}

func TestOptions(t *testing.T) {
	for _, c := range []struct {
		o    storage.Options
		want string
	}{
		{storage.Options{Node: 1}, "data folder: no path"},
		{storage.Options{Dir: "x"}, "data folder: node 0"},
		{storage.Options{Dir: "x", Node: 1, Sync: "often"}, `sync "often": neither batched nor never`},
		{storage.Options{Dir: "x", Node: 1, SegmentSize: -1}, "segment size -1 is negative"},
	} {
		_, err := storage.Open(c.o)
		require.Error(t, err)
		require.Equal(t, c.want, err.Error())
	}
}

func TestImpossibleSnapshots(t *testing.T) {
	d := open(t, storage.Options{Dir: t.TempDir(), Node: 1})
	defer func() { _ = d.Close() }()
	snapshot(t, d, 5, 1, "state")
	require.EqualError(t, d.SaveSnapshot(meta(4, 1), nil), "snapshot of index 4 is older than the newest, of index 5")
	require.Error(t, d.SaveSnapshot(meta(0, 1), nil), "index 0 was accepted")
	snapshot(t, d, 5, 1, "the same index is allowed")
	err := d.Write([]*raftpb.Message{restart(9, 1)})
	assert.Error(t, err)
	assert.True(t, strings.HasSuffix(err.Error(), ": log can't restart at index 9: it has no committed snapshot"))
	again := d.Write(nil)
	require.Error(t, again, "later")
	require.Equal(t, err.Error(), again.Error(), "later")
}

// Two snapshots of the leader can arrive while the journal writes something else.
func TestSnapshotsInARow(t *testing.T) {
	dir := t.TempDir()
	d := open(t, storage.Options{Dir: dir, Node: 1})
	write(t, d, message(1, 3, 1, 1, 0, 3))
	snapshot(t, d, 10, 2, "first")
	snapshot(t, d, 20, 2, "second")
	write(t, d, restart(10, 2), message(11, 2, 2, 0, 0, 0), restart(20, 2), message(21, 1, 2, 0, 0, 0))
	require.NoError(t, d.Close())
	d = open(t, storage.Options{Dir: dir, Node: 1})
	want(t, d, 21, 21, 2, 0, 20)
	require.Equal(t, "second", loaded)
	require.NoError(t, d.Close())
}

func TestClusterID(t *testing.T) {
	o := storage.Options{Dir: t.TempDir(), Node: 1}
	d := open(t, o)
	require.NoError(t, errors.Join(d.SetClusterID(7), d.SetClusterID(7), d.Close()))
	d = open(t, o)
	defer func() { _ = d.Close() }()
	require.EqualValues(t, 7, d.ClusterID())
	err, want := d.SetClusterID(8), o.Dir+" belongs to cluster 7, not 8: choose another folder"
	require.Error(t, err)
	require.Equal(t, want, err.Error())
}

// The data of a removed node stays until another node opens the folder, which can be a mount point. That node
// begins anew, also after an attempt that failed halfway.
func TestAbandonedFolder(t *testing.T) {
	f := three(t)
	f.use(func(d *storage.Disk) {
		snapshot(t, d, 3, 1, "state at 3")
		require.NoError(t, d.Abandon())
	})
	f.remove(journal2)
	owner, err := storage.ReadNodeID(f.o.FS, f.o.Dir)
	require.NoError(t, err)
	require.Zero(t, owner)
	f.o.Node = 9
	for range 2 {
		f.use(func(d *storage.Disk) { want(t, d, 1, 0, 0, 0, 0) })
	}
}

// BenchmarkWrite writes one message with one entry at a time.
func BenchmarkWrite(b *testing.B) {
	for _, policy := range []string{storage.SyncBatched, storage.SyncNever} {
		for _, size := range []int{256, 4 << 10, 64 << 10, 1 << 20} {
			b.Run(fmt.Sprintf("sync=%s/bytes=%d", policy, size), func(b *testing.B) {
				d := open(b, storage.Options{Dir: b.TempDir(), Node: 1, Sync: policy})
				m := message(1, 1, 1, 0, 0, 0)
				m.Entries[0].Data = make([]byte, size)
				messages := []*raftpb.Message{m}
				snapshot(b, d, 1<<40, 1, "state") // lets Release drop segments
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

func checkModes(t *testing.T, dir string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info os.FileInfo, err error) error {
		if err == nil && info.Mode().Perm()&0o077 != 0 {
			t.Errorf("%s is open to others: %v", path, info.Mode())
		}
		return err
	})
	require.NoError(t, err)
}

// A snapshot may be saved again at its index, and stays.
func TestSnapshotSavedTwice(t *testing.T) {
	disk := storagetest.New()
	o := storage.Options{Dir: "/d", FS: disk, Node: 1}
	d := open(t, o)
	write(t, d, message(1, 5, 1, 1, 0, 5))
	snapshot(t, d, 5, 1, "a")
	snapshot(t, d, 5, 1, "a")
	require.NoError(t, d.Release(5))
	require.NoError(t, d.Close())
	names, err := disk.List("/d")
	require.NoError(t, err)
	assert.Contains(t, names, "snapshot-00000000000000000005")
	require.NoError(t, open(t, o).Close())
}

// What a snapshot that failed had written is no free space.
func TestFreeSpaceAfterAFailedSnapshot(t *testing.T) {
	disk := storagetest.New()
	disk.SetCapacity(1 << 30)
	d := open(t, storage.Options{Dir: "/d", FS: disk, Node: 1})
	broken := errors.New("no more")
	require.ErrorIs(t, d.SaveSnapshot(meta(5, 1), func(w io.Writer) error {
		_, err := w.Write(make([]byte, 1<<20))
		return errors.Join(err, broken)
	}), broken)
	d.CheckSpace()
	got, _ := d.Space()
	want, err := disk.Free("/d")
	require.NoError(t, err)
	assert.Equal(t, want, got)
	require.NoError(t, d.Close())
}

// A crash before the log restarts at a snapshot of a later term leaves no vote in that term.
func TestVoteOfAnEarlierTerm(t *testing.T) {
	o := storage.Options{Dir: "/d", FS: storagetest.New(), Node: 1}
	d := open(t, o)
	write(t, d, message(1, 5, 2, 2, 3, 5))
	snapshot(t, d, 9, 4, "a")
	require.NoError(t, d.Close())
	d = open(t, o)
	want(t, d, 10, 9, 4, 0, 9)
	require.NoError(t, d.Close())
}

// A vote survives a power cut, also one in a term that the node knew before.
func TestVoteIsDurable(t *testing.T) {
	disk := storagetest.New()
	o := storage.Options{Dir: "/d", FS: disk, Node: 1, Sync: storage.SyncBatched}
	d := open(t, o)
	write(t, d, message(0, 0, 0, 2, 0, 0))
	write(t, d, message(0, 0, 0, 2, 3, 0))
	o.FS = disk.Crash(0, nil)
	want(t, open(t, o), 1, 0, 2, 3, 0)
	require.NoError(t, d.Close())
}
