package replica

import (
	"fmt"
	"log/slog"
	"math"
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

// TestTranscripts runs the scripts in testdata against a cluster of cores, without goroutines or a
// real clock, and compares every message. Run it with -rewrite to update the transcripts, and
// review the diff. The commands are documented in transcriptEnv.handle.
func TestTranscripts(t *testing.T) {
	datadriven.Walk(t, "testdata", func(t *testing.T, path string) {
		env := &transcriptEnv{
			t:                t,
			nodes:            make(map[uint64]*transcriptNode),
			partialSnapshots: make(map[uint64]uint64),
			now:              time.Unix(1700000000, 0),
		}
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

// transcriptEnv is a cluster of cores and the messages in flight between them.
type transcriptEnv struct {
	t           *testing.T
	nodes       map[uint64]*transcriptNode
	inFlight    []*raftpb.Message
	partitioned []uint64    // nodes that can neither send nor receive
	brokenLinks [][2]uint64 // one-way links that drop messages, as {from, to}
	now         time.Time
	out         strings.Builder

	holdSnapshots    bool // whether transfers stay in flight until the script finishes them
	snapshots        []inFlightSnapshot
	partialSnapshots map[uint64]uint64 // index of the snapshot that each node has partly received
}

type inFlightSnapshot struct {
	message *raftpb.Message
	view    *kv.View
}

type transcriptNode struct {
	*manualReplica
	env         *transcriptEnv
	id          uint64
	holdApplies bool // whether committed entries wait for the apply command
}

// runUntilIdle runs the node until it has no work left.
func (n *transcriptNode) runUntilIdle() {
	for n.advance(); len(n.appends) > 0 || len(n.applies) > 0 && !n.holdApplies; n.advance() {
		if len(n.appends) == 0 {
			n.apply()
		} else if _, snapshot := n.append(); snapshot != nil {
			n.env.printf("%d: installed snapshot at index %d\n", n.id, snapshot.State().Index)
		}
	}
}

// handle executes one command of a script. The argument id selects the node that acts, and to
// selects the node that it acts on.
//
//	nodes count=N [settings]       create nodes; see addNode for the settings
//	init id                        bootstrap a single-node cluster
//	propose id                     submit the puts in the input, one key=value per line
//	read id, lease-read id         request a read
//	tick id [count=N]              tick a node
//	advance-clock [id] time=D      advance the clock of all nodes, and run one of them
//	add-learner id to              add a learner
//	change-voters id voters=1/2    replace the voters; with retain, former voters become learners
//	remove id to                   remove a node
//	transfer id to                 transfer leadership
//	compact id                     take a snapshot and compact the log
//	partition id                   drop all messages to and from a node
//	break-link id to               drop all messages from one node to another
//	heal                           undo partition and break-link
//	deliver count=N                deliver the next messages
//	stabilize [quiet]              deliver messages until none are in flight
//	drop-messages                  drop all messages in flight
//	hold-applies id, apply id      pause and resume applying
//	hold-snapshots                 keep new snapshot transfers in flight
//	stop-holding-snapshots         complete new snapshot transfers immediately again
//	finish-snapshot id to          complete a held transfer
//	fail-snapshot id to            interrupt a held transfer halfway
//	status id, counters id         print the state of a node
//	hashes                         compare the stores of all nodes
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
			writes = append(writes, newPut(key, []byte(value), printWaiter{node: n, key: key}))
		}
		n.core.Enqueue(writes, env.now)
	case "advance-clock":
		var text string
		d.ScanArgs(env.t, "time", &text)
		passed, err := time.ParseDuration(text)
		if err != nil {
			d.Fatalf(env.t, "time: %v", err)
		}
		env.now = env.now.Add(passed)
	case "read":
		n.core.Read(printReadWaiter{node: n, label: "read"}, 0)
	case "lease-read":
		n.core.ReadUnderLease(printReadWaiter{node: n, label: "lease read"}, 0)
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
		n.core.TransferLeadership(to, 1, func(err error) { env.printf("%d: transfer to %d: err=%v\n", id, to, err) })
	case "compact":
		n.core.compactNow()
	case "partition":
		env.partitioned = append(env.partitioned, id)
		return
	case "heal":
		env.partitioned = nil
		env.brokenLinks = nil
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
		env.printf("read_rounds=%d lease_reads=%d lease_fallbacks=%d votes_rejected=%d\n",
			c.ReadRounds, c.LeaseReads, c.LeaseFallbacks, c.VotesRejected)
		return
	case "hold-applies":
		n.holdApplies = true
		return
	case "apply":
		n.holdApplies = false
	case "hold-snapshots":
		env.holdSnapshots = true
		return
	case "stop-holding-snapshots":
		env.holdSnapshots = false
		return
	case "finish-snapshot", "fail-snapshot":
		env.endSnapshot(d, id, to, d.Cmd == "finish-snapshot")
		return
	case "hashes":
		env.printHashes()
		return
	case "break-link":
		env.brokenLinks = append(env.brokenLinks, [2]uint64{id, to})
		return
	case "drop-messages":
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

// printQueue prints how many commands are queued, if there are any.
func (n *transcriptNode) printQueue() {
	c := n.core
	if len(c.queue) == 0 {
		return
	}
	n.env.printf("%d: queued_commands=%d entries_in_flight=%d", n.id, len(c.queue), len(c.pending))
	if at := c.WakeAt(); !at.IsZero() {
		n.env.printf(" wake_in=%s", at.Sub(n.env.now))
	}
	n.env.printf("\n")
}

func (env *transcriptEnv) printf(format string, args ...any) { fmt.Fprintf(&env.out, format, args...) }

// addNode creates a node with the settings in the command's arguments.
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

// testConfig returns the default configuration of a replica in tests.
func testConfig(id uint64) Config {
	return Config{
		ID:                   id,
		Incarnation:          100 + id,
		Tick:                 10 * time.Millisecond,
		ElectionTicks:        10,
		AppendSize:           1 << 20,
		InflightMsgs:         64,
		InflightReadRounds:   4,
		Batching:             Batching{Strategy: BatchGreedy, MaxCount: 1000, MaxBytes: 1 << 20},
		PackSize:             1 << 16,
		LogEntries:           1000,
		LogSize:              64 << 20,
		SnapshotResumeWindow: time.Second,
		AdmissionOps:         100000,
		AdmissionBytes:       256 << 20,
		CheckCapacity:        func(int64) error { return nil },
		Memory:               &testMemory{available: math.MaxInt64},
		AbandonSnapshot:      func(uint64) {},
		OnMembershipChange:   func(*kvv1.Membership) {},
		OnLeaderChange:       func(uint64) {},
		OnRoleChange:         func(raft.StateType, uint64) {},
		Logger:               slog.New(slog.DiscardHandler),
	}
}

func (n *transcriptNode) member() *kvv1.Member { return memberFor(n.core) }

// memberFor returns the membership record of a core.
func memberFor(c *core) *kvv1.Member {
	return &kvv1.Member{
		Id:          c.cfg.ID,
		Incarnation: c.cfg.Incarnation,
		Address:     fmt.Sprintf("client%d", c.cfg.ID),
		PeerAddress: fmt.Sprintf("peer%d", c.cfg.ID),
	}
}

// printChange returns a callback that prints the result of a membership change.
func (n *transcriptNode) printChange(what string) func(*kvv1.Membership, error) {
	return func(m *kvv1.Membership, err error) {
		n.env.printf("%d: %s: voters=%v learners=%v err=%v\n", n.id, what, m.GetVoters(), m.GetLearners(), err)
	}
}

// printWaiter prints the result of a put.
type printWaiter struct {
	node *transcriptNode
	key  string
}

func (w printWaiter) Done(_ int, r kv.Result, err error) {
	w.node.env.printf("%d: put %s: index=%d revision=%d err=%v\n", w.node.id, w.key, r.Index, r.Revision, err)
}

// printReadWaiter prints the result of a read.
type printReadWaiter struct {
	node  *transcriptNode
	label string
}

func (w printReadWaiter) Ready(err error) {
	w.node.env.printf("%d: %s: keys=%d err=%v\n", w.node.id, w.label, w.node.store.State().Keys, err)
}

func (printReadWaiter) Gets() uint64 { return 1 }

func (printReadWaiter) FailsFast() bool { return false }

// stabilize delivers messages in order until none are in flight. Messages that a node is delaying
// are not sent until the clock advances.
func (env *transcriptEnv) stabilize(quiet bool) {
	for steps := 0; len(env.inFlight) > 0; steps++ {
		if steps > 5000 {
			env.t.Fatal("the cluster did not stabilize")
		}
		env.deliver(quiet)
	}
}

// deliver delivers the next message.
func (env *transcriptEnv) deliver(quiet bool) {
	m := env.inFlight[0]
	env.inFlight = env.inFlight[1:]
	text := raft.DescribeMessage(m, describeEntry)
	partitioned := slices.Contains(env.partitioned, m.GetFrom()) || slices.Contains(env.partitioned, m.GetTo())
	linkBroken := slices.Contains(env.brokenLinks, [2]uint64{m.GetFrom(), m.GetTo()})
	lost := partitioned || linkBroken || env.nodes[m.GetTo()] == nil
	if lost {
		if m.GetType() == raftpb.MsgSnap {
			env.nodes[m.GetFrom()].core.ReportSnapshot(m.GetTo(), false)
		}
		env.nodes[m.GetFrom()].core.ReportUnreachable(m.GetTo())
		text += " (dropped)"
	}
	if !quiet {
		env.printf("%s\n", text)
	}
	if lost {
		return
	}
	to := env.nodes[m.GetTo()]
	if m.GetType() == raftpb.MsgSnap {
		s := inFlightSnapshot{message: m, view: env.nodes[m.GetFrom()].core.snapshots.viewFor(m)}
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

// beginSnapshot starts a held transfer. Like the real transport, it resumes a partial transfer of
// the same snapshot.
func (env *transcriptEnv) beginSnapshot(s inFlightSnapshot) {
	env.snapshots = append(env.snapshots, s)
	to := s.message.GetTo()
	partialIndex, hasPartial := env.partialSnapshots[to]
	switch {
	case !hasPartial:
		env.printf("%d: receiving a snapshot\n", to)
	case partialIndex == s.message.GetSnapshot().GetMetadata().GetIndex():
		env.printf("%d: resuming a partial snapshot\n", to)
	default:
		env.printf("%d: discarding a partial snapshot and receiving a new one\n", to)
	}
	delete(env.partialSnapshots, to)
}

// endSnapshot completes the oldest held transfer between two nodes, or fails it if ok is false.
func (env *transcriptEnv) endSnapshot(d *datadriven.TestData, from, to uint64, ok bool) {
	i := slices.IndexFunc(env.snapshots, func(s inFlightSnapshot) bool {
		return s.message.GetFrom() == from && s.message.GetTo() == to
	})
	if i < 0 {
		d.Fatalf(env.t, "no snapshot is in flight from %d to %d", from, to)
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

// deliverSnapshot delivers a snapshot and reports the success to its sender.
func (env *transcriptEnv) deliverSnapshot(s inFlightSnapshot) {
	from := env.nodes[s.message.GetFrom()]
	to := env.nodes[s.message.GetTo()]
	to.core.StepSnapshot(s.message, roundTripSnapshot(env.t, s.view))
	to.runUntilIdle()
	from.core.ReportSnapshot(s.message.GetTo(), true)
	from.runUntilIdle()
}

// printHashes prints whether each node's store is equal to that of node 1.
func (env *transcriptEnv) printHashes() {
	for id := uint64(1); id <= uint64(len(env.nodes)); id++ {
		view := env.nodes[id].store.View()
		comparison := "differs from node 1"
		if view.Hash() == env.nodes[1].store.View().Hash() {
			comparison = "same as node 1"
		}
		env.printf("%d: index %d, %s\n", id, view.State().Index, comparison)
	}
}

// roundTripSnapshot encodes and decodes a view, as the transport would.
func roundTripSnapshot(t *testing.T, v *kv.View) *kv.View {
	t.Helper()
	d := kv.NewSnapshotDecoder()
	require.NoError(t, kv.WriteSnapshot(d, v))
	out, err := d.Finish()
	require.NoError(t, err)
	return out
}

// describeEntry formats an entry's data, leaving out the fields that differ between runs.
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
