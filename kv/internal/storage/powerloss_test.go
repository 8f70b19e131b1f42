package storage_test

import (
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
)

// A logState is a naive model of the log and the hard state.
type logState struct {
	base, baseTerm     uint64
	entries            []*raftpb.Entry // immutable
	term, vote, commit uint64
}

func (s *logState) last() uint64 { return s.base + uint64(len(s.entries)) }

func (s *logState) termAt(i uint64) uint64 {
	switch {
	case i == s.base:
		return s.baseTerm
	case i < s.base || i > s.last():
		return 0
	}
	return s.entries[i-s.base-1].GetTerm()
}

func (s logState) apply(m *raftpb.Message) logState {
	if m.Term != nil {
		s.term = m.GetTerm()
		s.vote = m.GetVote()
		s.commit = m.GetCommit()
	}
	if meta := m.GetSnapshot().GetMetadata(); meta != nil {
		s.base = meta.GetIndex()
		s.baseTerm = meta.GetTerm()
		s.entries = nil
	}
	if len(m.GetEntries()) > 0 {
		keep := m.GetEntries()[0].GetIndex() - s.base - 1
		s.entries = slices.Concat(s.entries[:keep], m.GetEntries())
	}
	return s
}

// reconcile returns the state after recovery with a snapshot, following the rules in the comment on
// Disk.
func (s logState) reconcile(index, term uint64) logState {
	if index == 0 {
		return s
	}
	if s.termAt(index) == term {
		s.entries = s.entries[index-s.base:]
	} else {
		s.entries = nil
	}
	s.base = index
	s.baseTerm = term
	s.commit = max(s.commit, index)
	if term > s.term {
		s.term = term
		s.vote = 0
	}
	return s
}

// recoveredState returns the state that Open recovered.
func recoveredState(d *storage.Disk) (logState, error) {
	var s logState
	l := d.Log()
	first, _ := l.FirstIndex()
	last, _ := l.LastIndex()
	hs, _, err := l.InitialState()
	if err != nil {
		return s, err
	}
	s.term = hs.GetTerm()
	s.vote = hs.GetVote()
	s.commit = hs.GetCommit()
	s.base = first - 1
	if s.baseTerm, err = l.Term(s.base); err != nil {
		return s, err
	}
	if last >= first {
		s.entries, err = l.Entries(first, last+1, math.MaxUint64)
	}
	return s, err
}

func (s *logState) equal(other *logState) bool {
	sameBase := s.base == other.base && s.baseTerm == other.baseTerm
	sameHardState := s.term == other.term && s.vote == other.vote && s.commit == other.commit
	sameEntries := slices.EqualFunc(s.entries, other.entries, func(a, b *raftpb.Entry) bool { return proto.Equal(a, b) })
	return sameBase && sameHardState && sameEntries
}

func (s *logState) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "term %d vote %d commit %d log (%d:%d", s.term, s.vote, s.commit, s.base, s.baseTerm)
	for _, e := range s.entries {
		fmt.Fprintf(&b, " %d:%d", e.GetIndex(), e.GetTerm())
	}
	return b.String() + ")"
}

type snapshotID struct{ index, term uint64 }

// snapshotContent returns the data of the snapshot at an index. Its size varies with the index.
func snapshotContent(index uint64) string {
	return strings.Repeat(fmt.Sprintf("state at %d;", index), 1+int(index%7)*150)
}

// A driver uses a Disk like a node does, making random choices from a seed. It knows which states
// are allowed after a crash.
type driver struct {
	rng  *rand.Rand
	fs   *storagetest.FS
	opts storage.Options
	disk *storage.Disk

	history          []logState // the state after each message; the last one is the most recently requested
	durable          int        // index in history of the last acknowledged state
	snapshot         snapshotID // the latest saved snapshot
	pendingSnapshot  snapshotID // the snapshot that is being saved; its index is 0 if there is none
	needsReset       bool       // the log has not been reset to snapshot yet
	firstOpenPending bool       // the first Open has not returned yet
	cluster          uint64     // the acknowledged cluster ID
}

func newDriver(seed uint64, syncPolicy string) *driver {
	s := &driver{
		rng:              rand.New(rand.NewPCG(seed, 1)),
		fs:               storagetest.New(),
		history:          []logState{{}},
		firstOpenPending: true,
	}
	// Segments hold only a few messages. They either fit into one page or are large enough to grow.
	size := []int64{400, 400, 6000}[seed%3]
	s.opts = storage.Options{Dir: "/data/node", FS: s.fs, Sync: syncPolicy, SegmentSize: size, Node: 7, Load: loadState}
	s.opts.SetWriteBackSize(2 << 10) // most snapshots are larger
	return s
}

func (s *driver) current() *logState { return &s.history[len(s.history)-1] }

func (s *driver) entries(first, n, term uint64) []*raftpb.Entry {
	es := make([]*raftpb.Entry, n)
	for i := range es {
		data := make([]byte, s.rng.IntN(1<<s.rng.IntN(10)))
		for k := range data {
			data[k] = byte(s.rng.Uint32())
		}
		es[i] = &raftpb.Entry{Index: new(first + uint64(i)), Term: new(term), Data: data}
		if s.rng.IntN(10) > 0 {
			es[i].Type = raftpb.EntryNormal.Enum()
		}
	}
	return es
}

// nextMessage returns a message that Raft could send in the given state.
func (s *driver) nextMessage(from logState) *raftpb.Message {
	m := &raftpb.Message{Type: raftpb.MsgStorageAppend.Enum()}
	// Raft treats the index of a snapshot that matches its log as committed.
	term := from.term
	vote := from.vote
	commit := max(from.commit, s.snapshot.index)
	switch s.rng.IntN(6) {
	case 0: // a vote, in the next term or in a known one
		if term == 0 || vote != 0 || s.rng.IntN(2) == 0 {
			term++
		}
		vote = 1 + s.rng.Uint64N(3)
	case 1: // a conflicting suffix from a new leader
		if from.last() > commit {
			term = term + 1
			vote = 0
			m.Entries = s.entries(commit+1+s.rng.Uint64N(from.last()-commit), 1+s.rng.Uint64N(3), term)
		}
	case 2: // only the commit index
		commit += s.rng.Uint64N(from.last() - commit + 1)
	default:
		if term == 0 {
			term = 1
		}
		m.Entries = s.entries(from.last()+1, 1+s.rng.Uint64N(4), term)
		if s.rng.IntN(2) == 0 {
			commit += s.rng.Uint64N(from.last() - commit + 1)
		}
	}
	if term != from.term || vote != from.vote || commit != from.commit {
		m.Term = new(term)
		m.Vote = new(vote)
		m.Commit = new(commit)
	}
	return m
}

func mustSync(before *logState, m *raftpb.Message) bool {
	changesTermOrVote := m.Term != nil && (m.GetTerm() != before.term || m.GetVote() != before.vote)
	return len(m.Entries) > 0 || m.Snapshot != nil || changesTermOrVote
}

func (s *driver) write(messages ...*raftpb.Message) error {
	acknowledged := s.durable
	for _, m := range messages {
		before := *s.current()
		s.history = append(s.history, before.apply(m))
		if mustSync(&before, m) {
			acknowledged = len(s.history) - 1
		}
	}
	if err := s.disk.Write(messages); err != nil {
		return err
	}
	if s.opts.Sync != storage.SyncNever {
		s.durable = acknowledged
	}
	return nil
}

func (s *driver) takeSnapshot(index, term uint64) error {
	err := trySaveSnapshot(s.disk, index, func(w io.Writer) error {
		if err := writeState(index, term, snapshotContent(index))(w); err != nil {
			return err
		}
		if s.rng.IntN(8) == 0 {
			return errors.New("aborted")
		}
		s.pendingSnapshot = snapshotID{index, term}
		return nil
	})
	if err != nil && err.Error() == "aborted" { // and no other error is joined to it
		return nil
	}
	if err != nil {
		return err
	}
	s.snapshot = s.pendingSnapshot
	s.pendingSnapshot = snapshotID{}
	s.needsReset = s.current().termAt(index) != term
	return nil
}

// open opens the Disk and adopts the recovered state.
func (s *driver) open() error {
	d, err := storage.Open(s.opts)
	if err != nil {
		return err
	}
	got, found, err := s.verifyRecovered(d)
	if err != nil {
		return err
	}
	s.disk = d
	s.firstOpenPending = false
	s.needsReset = false
	s.snapshot = found
	s.pendingSnapshot = snapshotID{}
	s.history = append(s.history, got)
	if s.opts.Sync != storage.SyncNever {
		s.durable = len(s.history) - 1
	}
	return nil
}

// verifyRecovered checks that the recovered state is one of the allowed ones.
func (s *driver) verifyRecovered(d *storage.Disk) (got logState, found snapshotID, err error) {
	if got, err = recoveredState(d); err != nil {
		return got, found, err
	}
	if id := d.ClusterID(); id != s.cluster && id != 99 {
		return got, found, fmt.Errorf("got cluster ID %d, but %d was acknowledged", id, s.cluster)
	}
	if found = (snapshotID{got.base, got.baseTerm}); found.index > 0 && loadedState != snapshotContent(found.index) {
		return got, found, fmt.Errorf("snapshot at index %d has the wrong content (%d bytes)", found.index, len(loadedState))
	}
	if found != s.snapshot && (found != s.pendingSnapshot || s.pendingSnapshot.index == 0) {
		return got, found, fmt.Errorf("snapshot %v, want %v or %v", found, s.snapshot, s.pendingSnapshot)
	}
	if !slices.ContainsFunc(s.history[s.durable:], func(h logState) bool {
		reconciled := h.reconcile(found.index, found.term)
		return reconciled.equal(&got)
	}) {
		return got, found, fmt.Errorf("recovered %v\nwith snapshot %v\nlast acknowledged %v\nlast requested %v",
			&got, found, &s.history[s.durable], s.current())
	}
	return got, found, nil
}

// step performs a random action and checks the invariants of the WAL.
func (s *driver) step() error {
	if err := s.act(); err != nil || s.disk == nil {
		return err
	}
	return s.disk.CheckInvariants()
}

func (s *driver) act() error {
	if s.disk == nil {
		return s.open()
	}
	current := s.current()
	if s.needsReset && s.rng.IntN(2) == 0 {
		first := s.snapshot
		if s.rng.IntN(4) == 0 { // the leader has sent another one meanwhile
			if err := s.takeSnapshot(first.index+1+s.rng.Uint64N(3), first.term); err != nil {
				return err
			}
		}
		s.needsReset = s.snapshot != first
		m := resetMessage(first.index, max(current.term, first.term))
		m.Snapshot.Metadata = meta(first.index, first.term)
		if m.GetTerm() == current.term {
			m.Vote = new(current.vote)
		}
		return s.write(m)
	}
	switch pick := s.rng.IntN(30); {
	case pick == 0:
		s.fs.Kill()
		s.disk = nil
		return nil
	case pick == 1:
		err := s.disk.Close()
		if err == nil && s.opts.Sync != storage.SyncNever {
			s.durable = len(s.history) - 1
		}
		s.disk = nil
		return err
	case s.needsReset: // Raft is waiting for the snapshot but can still vote
		return s.write(&raftpb.Message{Term: new(current.term + 1), Vote: new(uint64(3)), Commit: new(current.commit)})
	case pick <= 4 && current.commit > 0 && current.commit >= s.snapshot.index && current.commit > current.base:
		return s.takeSnapshot(current.commit, current.termAt(current.commit))
	case pick == 5: // from a leader that is ahead or has a different history
		index := current.commit + 1 + s.rng.Uint64N(current.last()-current.commit+5)
		return s.takeSnapshot(index, max(1, current.term, current.termAt(current.last()))+s.rng.Uint64N(2))
	case pick >= 6 && pick <= 11:
		return s.disk.Release(s.snapshot.index)
	case pick == 12 && s.cluster == 0:
		err := s.disk.SetClusterID(99)
		if err == nil {
			s.cluster = 99
		}
		return err
	}
	var messages []*raftpb.Message
	from := *current
	for range 1 + s.rng.IntN(3) {
		m := s.nextMessage(from)
		messages = append(messages, m)
		from = from.apply(m)
	}
	return s.write(messages...)
}

// check opens the file system that a crash has left and verifies the recovered state. It then
// writes, simulates another power loss, and checks that the write has survived.
func (s *driver) check(crashed *storagetest.FS) error {
	opts := s.opts
	opts.FS = crashed
	d, err := storage.Open(opts)
	if err != nil {
		return fmt.Errorf("open: %w", err)
	}
	got, _, err := s.verifyRecovered(d)
	if err != nil {
		return err
	}
	m := &raftpb.Message{Term: new(got.term + 1), Vote: new(uint64(1)), Commit: new(got.commit), Entries: []*raftpb.Entry{
		{Index: new(got.last() + 1), Term: new(got.term + 1), Data: []byte("on")},
	}}
	if err := d.Write([]*raftpb.Message{m}); err != nil {
		return fmt.Errorf("write after recovery: %w", err)
	}
	opts.FS = crashed.Crash(0, nil)
	if opts.Sync == storage.SyncNever {
		opts.FS = crashed.Crash(100, nil)
	}
	if d, err = storage.Open(opts); err != nil {
		return fmt.Errorf("after another crash: %w", err)
	}
	reopened, err := recoveredState(d)
	if err != nil {
		return err
	}
	if want := got.apply(m); !reopened.equal(&want) {
		return fmt.Errorf("after another crash %v, want %v", &reopened, &want)
	}
	return d.Close()
}

const driverSteps = 50

var errPowerLoss = errors.New("power loss")

// TestPowerLoss simulates a power loss before every file system operation.
func TestPowerLoss(t *testing.T) {
	testutil.SkipIfShort(t)
	operations := 0
	crashImages := 0
	resumed := 0
	recycled := 0
	writeBacks := 0
	for seed := range uint64(3) {
		s := newDriver(seed, storage.SyncBatched)
		crashes := rand.New(rand.NewPCG(seed, 2))
		checkCrashAt := func(op fmt.Stringer) {
			operations++
			for _, percent := range []int{0, 100, 10, 50, 50, 90} {
				crashImages++
				if err := s.check(s.fs.Crash(percent, crashes)); err != nil {
					t.Fatalf("seed %d, power loss before operation %d (%v) with %d%% of unsynced data surviving: %v",
						seed, operations, op, percent, err)
				}
			}
		}
		// Occasionally continue from the state that the power loss has left.
		var crashed *storagetest.FS
		created := ""
		before := func(op storagetest.Op) error {
			checkCrashAt(op)
			isTempSegment := strings.Contains(op.Name, segmentPrefix) && strings.HasSuffix(op.Name, ".tmp")
			switch {
			case op.Kind == "create":
				created = op.Name
			case op.Kind == "rename" && isTempSegment && op.Name != created:
				recycled++
			case op.Kind == "writeback":
				writeBacks++
			}
			if crashed == nil && crashes.IntN(60) == 0 {
				crashed = s.fs.Crash(50, crashes)
			}
			if crashed != nil {
				return errPowerLoss
			}
			return nil
		}
		s.fs.BeforeOp = before
		for i := range driverSteps {
			err := s.step()
			if crashed != nil {
				crashed.BeforeOp = before
				s.fs = crashed
				s.opts.FS = crashed
				s.disk = nil
				crashed = nil
				resumed++
			} else if err != nil {
				t.Fatalf("seed %d, step %d: %v", seed, i, err)
			}
		}
		checkCrashAt(storagetest.Op{Kind: "end"})
	}
	t.Logf("%d operations, %d crash images checked, %d resumed from, %d segments recycled",
		operations, crashImages, resumed, recycled)
	if recycled == 0 {
		t.Error("no segment was recycled")
	}
	if writeBacks == 0 {
		t.Error("no snapshot was written back")
	}
}

// TestProcessDeath kills the process before every file system operation. The machine keeps running,
// so no written data may be lost, even with SyncNever.
func TestProcessDeath(t *testing.T) {
	testutil.SkipIfShort(t)
	for seed := range uint64(12) {
		s := newDriver(seed, storage.SyncNever)
		s.fs.BeforeOp = func(op storagetest.Op) error {
			require.NoError(t, s.check(s.fs.Crash(100, nil)), "seed %d, process death before %v", seed, op)
			return nil
		}
		for i := range driverSteps {
			require.NoError(t, s.step(), "seed %d, step %d", seed, i)
		}
	}
}

// TestIOErrors makes each file system operation fail in turn. The caller must get the error,
// nothing may be acknowledged afterward, and a power loss must not lose anything that was
// acknowledged before.
func TestIOErrors(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, fault := range []error{syscall.EIO, syscall.ENOSPC} {
		for seed := range uint64(2) {
			for at := 0; ; at++ {
				done, err := failAt(seed, at, fault)
				require.NoError(t, err, "seed %d, %v at operation %d", seed, fault, at)
				if done {
					t.Logf("seed %d: %v at each of %d operations", seed, fault, at)
					break
				}
			}
		}
	}
}

// failAt runs the driver for a seed and makes the operation with the number at fail. It reports
// done if there are fewer operations than that.
func failAt(seed uint64, at int, fault error) (done bool, err error) {
	syncPolicy := storage.SyncBatched
	s := newDriver(seed, syncPolicy)
	count := 0
	var failed *storagetest.Op
	s.fs.BeforeOp = func(op storagetest.Op) error {
		count++
		if count-1 != at {
			return nil
		}
		failed = &op
		return fault
	}
	for i := 0; i < driverSteps && err == nil; i++ {
		err = s.step()
	}
	if failed == nil {
		return true, err
	}
	if err == nil {
		// Two failures are not reported: an obsolete snapshot may stay, and the WAL and the cluster ID wait for space.
		waits := strings.Contains(failed.Name, segmentPrefix) || strings.HasSuffix(failed.Name, "IDENTITY.tmp")
		if failed.Kind == "remove" && strings.Contains(failed.Name, "snapshot-") ||
			errors.Is(fault, syscall.ENOSPC) && waits {
			return false, s.check(s.fs.Crash(0, nil))
		}
		return false, fmt.Errorf("%v failed, but no error was returned", failed)
	}
	if !errors.Is(err, fault) {
		return false, fmt.Errorf("%v failed, but the error is %w", failed, err)
	}
	if errors.Is(fault, syscall.ENOSPC) && !errors.Is(err, storage.ErrNoSpace) && failed.Kind != "remove" {
		return false, fmt.Errorf("%v: not ErrNoSpace: %w", failed, err)
	}
	if err := s.checkFatal(failed, err); err != nil {
		return false, err
	}
	if s.firstOpenPending {
		s.history = []logState{{}}
	}
	s.fs.BeforeOp = nil
	if err := s.check(s.fs.Crash(0, nil)); err != nil {
		return false, fmt.Errorf("power loss after %v failed: %w", failed, err)
	}
	if err := s.checkRestart(); err != nil {
		return false, fmt.Errorf("power loss after %v failed and the directory was reopened: %w", failed, err)
	}
	crashes := rand.New(rand.NewPCG(seed, uint64(at)))
	if err := s.check(s.fs.Crash(50, crashes)); err != nil {
		return false, fmt.Errorf("power loss after %v failed, with half of the unsynced data surviving: %w", failed, err)
	}
	return false, nil
}

// checkRestart checks that the state that is recovered after an I/O error is durable, even if the
// kernel has marked unwritten pages as clean.
func (s *driver) checkRestart() error {
	fsys := s.fs
	fsys.Kill()
	opts := s.opts
	opts.FS = fsys
	disk, err := storage.Open(opts)
	if err != nil {
		return err
	}
	found, err := recoveredState(disk)
	if err != nil {
		return err
	}
	opts.FS = fsys.Crash(0, nil)
	if disk, err = storage.Open(opts); err != nil {
		return err
	}
	reopened, err := recoveredState(disk)
	if err == nil && !found.equal(&reopened) {
		err = fmt.Errorf("state was %v before the power loss and is %v after it", &found, &reopened)
	}
	return errors.Join(err, disk.Close())
}

// checkFatal checks that all calls fail after a WAL operation or an fsync has failed.
func (s *driver) checkFatal(op *storagetest.Op, cause error) error {
	if s.disk == nil {
		return nil // Open or Close failed
	}
	isRelease := op.Kind == "remove" || op.Kind == "rename" && !strings.HasSuffix(op.Name, ".tmp")
	if isRelease {
		return nil
	}
	isWAL := strings.Contains(op.Name, segmentPrefix)
	if !isWAL && !slices.Contains([]string{"writeback", "startwriteback", "sync", "syncdir", "rename"}, op.Kind) {
		return nil
	}
	vote := &raftpb.Message{Term: new(s.current().term + 1), Vote: new(uint64(1)), Commit: new(s.current().commit)}
	err := s.disk.Write([]*raftpb.Message{vote})
	newErr := trySaveSnapshot(s.disk, 1<<40, writeState(1, 1, ""))
	for _, err := range []error{err, newErr, s.disk.Release(1), s.disk.SetClusterID(5), s.disk.Close()} {
		if err == nil || err.Error() != cause.Error() && !strings.HasPrefix(cause.Error(), err.Error()) {
			return fmt.Errorf("after %v failed with %q, a later call returned: %w", op, cause.Error(), err)
		}
	}
	return nil
}
