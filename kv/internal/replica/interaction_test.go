package replica

import (
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"raftlab/kv"
	"raftlab/kv/internal/storage"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// TestTranscripts runs the scripts in testdata on cores, without goroutines or a clock,
// and compares every message. Update the transcripts with -rewrite, and read the
// difference.
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		env := &transcriptEnv{t: t, nodes: make(map[uint64]*transcriptNode), partialSnapshots: make(map[uint64]uint64), now: time.Unix(1700000000, 0)}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			env.out.Reset()
			env.t = t
			env.handle(d)
			if env.out.Len() == 0 {
				return "ok\n"
			}
			return env.out.String()
		})
	})
}

// transcriptEnv is a cluster of cores with the messages in flight.
type transcriptEnv struct {
	t           *testing.T
	nodes       map[uint64]*transcriptNode
	inFlight    []*raftpb.Message
	partitioned []uint64    // isolated nodes
	brokenLinks [][2]uint64 // sender and receiver of broken links
	now         time.Time
	out         strings.Builder

	holdSnapshots    bool // snapshot transfers last until the script ends them
	snapshots        []inFlightSnapshot
	partialSnapshots map[uint64]uint64 // index of a partly received snapshot, which transports keep, by node
}

type inFlightSnapshot struct {
	message *raftpb.Message
	view    *kv.View
}

type transcriptNode struct {
	*manualReplica
	env         *transcriptEnv
	id          uint64
	holdApplies bool // delays applying
}

// runUntilIdle completes all work of a node.
func (n *transcriptNode) runUntilIdle() {
	for n.advance(); len(n.appends) > 0 || len(n.applies) > 0 && !n.holdApplies; n.advance() {
		if len(n.appends) == 0 {
			n.apply()
		} else if _, snapshot := n.append(); snapshot != nil {
			n.env.printf("%d: installed snapshot at index %d\n", n.id, snapshot.State().Index)
		}
	}
}

// handle executes a command of a script.
func (env *transcriptEnv) handle(d *datadriven.TestData) {
	var id, to, count uint64
	d.MaybeScanArgs(env.t, "id", &id)
	d.MaybeScanArgs(env.t, "to", &to)
	n := env.nodes[id]
	switch d.Cmd {
	case "nodes":
		d.ScanArgs(env.t, "count", &count)
		for i := range count {
			env.addNode(i+1, d)
		}
	case "init":
		created, err := n.core.Init(0xc1, n.member())
		env.printf("created=%v err=%v\n", created, err)
	case "propose":
		var writes []Write
		for line := range strings.SplitSeq(strings.TrimSpace(d.Input), "\n") {
			key, value, _ := strings.Cut(line, "=")
			p := Write{
				Command: kv.Command{Kind: kv.KindPut, Key: []byte(key), Value: []byte(value)},
				Waiter:  printWaiter{n, key},
			}
			p.size = kv.CommandSize(&p.Command)
			writes = append(writes, p)
		}
		n.core.Enqueue(writes, env.now)
	case "pass": // advances the clock
		var text string
		d.ScanArgs(env.t, "time", &text)
		passed, err := time.ParseDuration(text)
		if err != nil {
			d.Fatalf(env.t, "time: %v", err)
		}
		env.now = env.now.Add(passed)
	case "read":
		n.core.Read(printReadWaiter{n, "read"})
	case "lease-read":
		n.core.ReadUnderLease(printReadWaiter{n, "lease read"})
	case "tick":
		count = 1
		d.MaybeScanArgs(env.t, "count", &count)
		for range count {
			n.core.Tick()
			n.runUntilIdle()
		}
	case "add-learner":
		n.core.ChangeMembership(AddLearner(env.nodes[to].member()), n.printChange("add-learner"))
	case "change-voters":
		var text string
		d.ScanArgs(env.t, "voters", &text)
		var voters []uint64
		for f := range strings.SplitSeq(text, "/") {
			v, err := strconv.ParseUint(f, 10, 64)
			if err != nil {
				d.Fatalf(env.t, "voters: %v", err)
			}
			voters = append(voters, v)
		}
		n.core.ChangeMembership(SetVoters(voters, d.HasArg("retain")), n.printChange("change-voters"))
	case "remove":
		n.core.ChangeMembership(RemoveNode(to), n.printChange("remove"))
	case "transfer":
		n.core.TransferLeadership(to, func(err error) { env.printf("%d: transfer to %d: err=%v\n", id, to, err) })
	case "compact":
		n.core.compactNow()
	case "cut":
		env.partitioned = append(env.partitioned, id)
		return
	case "heal":
		env.partitioned, env.brokenLinks = nil, nil
		return
	case "deliver":
		d.ScanArgs(env.t, "count", &count)
		for range count {
			env.deliver(false)
		}
		return
	case "stabilize":
		env.stabilize(d.HasArg("quiet"))
		return
	case "status":
		s := n.core.Status()
		env.printf("%s term=%d leader=%d commit=%d applied=%d log=%d-%d voters=%v outgoing=%v learners=%v keys=%d\n",
			s.Role, s.Term, s.Leader, s.Commit, s.Applied, s.FirstIndex, s.LastIndex,
			s.Membership.GetVoters(), s.Membership.GetVotersOutgoing(), s.Membership.GetLearners(), n.store.State().Keys)
		for _, p := range s.Progress {
			if p.Problem != "" {
				env.printf("node %d: %s\n", p.ID, p.Problem)
			}
		}
		return
	case "counters":
		c := n.core.Status().Counters
		env.printf("read_rounds=%d lease_reads=%d lease_fallbacks=%d votes_rejected=%d\n", c.ReadRounds, c.LeaseReads, c.LeaseFallbacks, c.VotesRejected)
		return
	case "hold-applies":
		n.holdApplies = true
		return
	case "apply":
		n.holdApplies = false
	case "hold-snapshots":
		env.holdSnapshots = true
		return
	case "pass-snapshots":
		env.holdSnapshots = false
		return
	case "finish-snapshot", "break-snapshot":
		env.endSnapshot(d, id, to, d.Cmd == "finish-snapshot")
		return
	case "hashes":
		env.printHashes()
		return
	case "cut-link":
		env.brokenLinks = append(env.brokenLinks, [2]uint64{id, to})
		return
	case "lose":
		env.inFlight = nil
		return
	default:
		d.Fatalf(env.t, "unknown command %q", d.Cmd)
	}
	if n != nil {
		n.runUntilIdle()
		n.printQueue()
	}
}

// printQueue prints the number of queued commands.
func (n *transcriptNode) printQueue() {
	c := n.core
	if len(c.queue) == 0 {
		return
	}
	n.env.printf("%d: %d commands wait, %d entries in flight", n.id, len(c.queue), len(c.pending))
	if at := c.WakeAt(); !at.IsZero() {
		n.env.printf(", to be woken in %s", at.Sub(n.env.now))
	}
	n.env.printf("\n")
}

func (env *transcriptEnv) printf(format string, args ...any) { fmt.Fprintf(&env.out, format, args...) }

func (env *transcriptEnv) addNode(id uint64, d *datadriven.TestData) {
	cfg := testConfig(id)
	cfg.Batching.MaxCount = 100
	d.MaybeScanArgs(env.t, "batching", &cfg.Batching.Strategy)
	d.MaybeScanArgs(env.t, "batch-count", &cfg.Batching.MaxCount)
	d.MaybeScanArgs(env.t, "batch-size", &cfg.Batching.MaxBytes)
	linger := "0s"
	d.MaybeScanArgs(env.t, "linger", &linger)
	var err error
	if cfg.Batching.Linger, err = time.ParseDuration(linger); err != nil {
		d.Fatalf(env.t, "linger: %v", err)
	}
	if d.HasArg("unpacked") {
		cfg.PackSize = 0
	}
	d.MaybeScanArgs(env.t, "log-entries", &cfg.LogEntries)
	n := &transcriptNode{env: env, id: id}
	cfg.Send = func(ms []*raftpb.Message) { env.inFlight = append(env.inFlight, ms...) }
	d.MaybeScanArgs(env.t, "log-retention", &cfg.LogSize)
	d.MaybeScanArgs(env.t, "inflight", &cfg.InflightMsgs)
	d.MaybeScanArgs(env.t, "append-size", &cfg.AppendSize)
	cfg.OnLeaderChange = func(leader uint64) { env.printf("%d: leader is %d\n", id, leader) }
	n.manualReplica = newManualReplica(env.t, cfg, storage.NewMemory(), kv.NewStore(), func() time.Time { return env.now })
	env.nodes[id] = n
}

// testConfig returns the settings of the replicas in tests.
func testConfig(id uint64) Config {
	return Config{
		ID: id, Incarnation: 100 + id,
		Tick: 10 * time.Millisecond, ElectionTicks: 10,
		AppendSize: 1 << 20, InflightMsgs: 64,
		Batching: Batching{Strategy: BatchGreedy, MaxCount: 1000, MaxBytes: 1 << 20}, PackSize: 1 << 16,
		LogEntries: 1000, LogSize: 64 << 20,
		SnapshotResumeWindow: time.Second,
		AdmissionOps:         100000, AdmissionBytes: 256 << 20,
		Logger: slog.New(slog.DiscardHandler),
	}
}

func (n *transcriptNode) member() *kvv1.Member { return memberFor(n.core) }

// memberFor returns the membership record of a core.
func memberFor(c *core) *kvv1.Member {
	return &kvv1.Member{
		Id: c.cfg.ID, Incarnation: c.cfg.Incarnation,
		Address: fmt.Sprintf("client%d", c.cfg.ID), PeerAddress: fmt.Sprintf("peer%d", c.cfg.ID),
	}
}

func (n *transcriptNode) printChange(what string) func(*kvv1.Membership, error) {
	return func(m *kvv1.Membership, err error) {
		n.env.printf("%d: %s: voters=%v learners=%v err=%v\n", n.id, what, m.GetVoters(), m.GetLearners(), err)
	}
}

type printWaiter struct {
	node *transcriptNode
	key  string
}

func (w printWaiter) Done(_ int, r kv.Result, err error) {
	w.node.env.printf("%d: put %s: index=%d revision=%d err=%v\n", w.node.id, w.key, r.Index, r.Revision, err)
}

type printReadWaiter struct {
	node  *transcriptNode
	label string
}

func (w printReadWaiter) Ready(err error) {
	w.node.env.printf("%d: %s: keys=%d err=%v\n", w.node.id, w.label, w.node.store.State().Keys, err)
}

// stabilize delivers messages in order until none are left. Nodes hold some back until the clock goes on.
func (env *transcriptEnv) stabilize(quiet bool) {
	for steps := 0; len(env.inFlight) > 0; steps++ {
		if steps > 5000 {
			env.t.Fatal("does not come to rest")
		}
		env.deliver(quiet)
	}
}

// deliver delivers the next message.
func (env *transcriptEnv) deliver(quiet bool) {
	m := env.inFlight[0]
	env.inFlight = env.inFlight[1:]
	text := raft.DescribeMessage(m, describeEntry)
	lost := slices.Contains(env.partitioned, m.GetFrom()) || slices.Contains(env.partitioned, m.GetTo()) ||
		slices.Contains(env.brokenLinks, [2]uint64{m.GetFrom(), m.GetTo()}) || env.nodes[m.GetTo()] == nil
	if lost {
		if m.GetType() == raftpb.MsgSnap {
			env.nodes[m.GetFrom()].core.ReportSnapshot(m.GetTo(), false)
		}
		env.nodes[m.GetFrom()].core.ReportUnreachable(m.GetTo())
	}
	if !quiet {
		env.printf("%s%s\n", text, map[bool]string{true: " (lost)"}[lost])
	}
	if lost {
		return
	}
	to := env.nodes[m.GetTo()]
	if m.GetType() == raftpb.MsgSnap {
		s := inFlightSnapshot{m, env.nodes[m.GetFrom()].core.snapshots.view}
		if env.holdSnapshots {
			env.beginSnapshot(s)
		} else {
			env.deliverSnapshot(s)
		}
		return
	}
	to.core.Step(m)
	to.runUntilIdle()
	to.printQueue()
}

// beginSnapshot starts a transfer. Like a transport, it decides where to resume.
func (env *transcriptEnv) beginSnapshot(s inFlightSnapshot) {
	env.snapshots = append(env.snapshots, s)
	to := s.message.GetTo()
	half, some := env.partialSnapshots[to]
	switch {
	case !some:
		env.printf("%d: begins to take in a snapshot\n", to)
	case half == s.message.GetSnapshot().GetMetadata().GetIndex():
		env.printf("%d: goes on with the snapshot it has half of\n", to)
	default:
		env.printf("%d: drops the half it has, another snapshot begins\n", to)
	}
	delete(env.partialSnapshots, to)
}

// endSnapshot ends the oldest transfer between two nodes.
func (env *transcriptEnv) endSnapshot(d *datadriven.TestData, from, to uint64, ok bool) {
	i := slices.IndexFunc(env.snapshots, func(s inFlightSnapshot) bool {
		return s.message.GetFrom() == from && s.message.GetTo() == to
	})
	if i < 0 {
		d.Fatalf(env.t, "no snapshot is on its way from %d to %d", from, to)
	}
	s := env.snapshots[i]
	env.snapshots = slices.Delete(env.snapshots, i, i+1)
	if ok {
		env.deliverSnapshot(s)
		return
	}
	env.partialSnapshots[to] = s.message.GetSnapshot().GetMetadata().GetIndex()
	env.nodes[from].core.ReportSnapshot(to, false)
	env.nodes[from].runUntilIdle()
}

func (env *transcriptEnv) deliverSnapshot(s inFlightSnapshot) {
	from, to := env.nodes[s.message.GetFrom()], env.nodes[s.message.GetTo()]
	to.core.StepSnapshot(s.message, roundTripSnapshot(env.t, s.view))
	to.runUntilIdle()
	from.core.ReportSnapshot(s.message.GetTo(), true)
	from.runUntilIdle()
}

// printHashes prints which nodes have equal states.
func (env *transcriptEnv) printHashes() {
	for id := uint64(1); id <= uint64(len(env.nodes)); id++ {
		view, first := env.nodes[id].store.View(), env.nodes[1].store.View()
		same := map[bool]string{true: "the state of node 1", false: "another state"}[view.Hash() == first.Hash()]
		env.printf("%d: index %d, %s\n", id, view.State().Index, same)
	}
}

// roundTripSnapshot encodes and decodes a view, like the transport.
func roundTripSnapshot(t *testing.T, v *kv.View) *kv.View {
	t.Helper()
	d := kv.NewSnapshotDecoder()
	require.NoError(t, kv.WriteSnapshot(d, v))
	out, err := d.Finish()
	require.NoError(t, err)
	return out
}

// describeEntry describes an entry without fields that differ between runs.
func describeEntry(data []byte) string {
	if len(data) == 0 {
		return "empty"
	}
	entry := new(kvv1.Entry)
	if err := proto.Unmarshal(data, entry); err != nil || entry.GetHeader().GetFormat() == 0 {
		return "config"
	}
	var keys []string
	for _, c := range entry.GetCommands() {
		keys = append(keys, string(c.GetKey()))
	}
	return strings.Join(keys, ",")
}
