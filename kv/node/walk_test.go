package node

import (
	"bytes"
	"context"
	crand "crypto/rand"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/internal/replica"
	"raftlab/transport"
)

// A walk takes a cluster through everything that depends on the size of a message. It must succeed,
// unless the settings predict a stall.
func TestWalk(t *testing.T) {
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		settings walkSettings
		stalls   bool
	}{
		"compressed": {settings: onAllNodes("compression=zstd max-message-size=4KiB chunking=paced")},
		"lossy":      {settings: onAllNodes("max-message-size=4KiB link-delay=1ms link-loss=0.02")},
		"merged":     {settings: onAllNodes("max-message-size=1KiB chunking=raft batching=none merge-appends=true")},
		"smallest limit": {
			settings: onAllNodes("max-message-size=512 compression=zstd chunking=raft peer-transport=unary storage=wal"),
		},
		"blocking loop": {settings: onAllNodes("max-message-size=4KiB storage=wal disk-delay=1ms raft-loop=blocking")},
		"serial loop": {
			settings: onAllNodes("max-message-size=4KiB storage=wal raft-loop=serial append-count=2 chunking=paced"),
		},
		"different nodes": {settings: walkSettings{
			"max-message-size=4KiB chunking=reactive peer-transport=unary",
			"max-message-size=2KiB chunking=paced codec=proto merge-appends=true",
			"max-message-size=1KiB lanes=shared",
			"max-message-size=512",
		}},
		"unbounded appends": {settings: onAllNodes("max-message-size=1KiB chunking=none"), stalls: true},
	}, "different nodes", "lossy", "unbounded appends") {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, tt.stalls, tt.settings.mayStall(), "predicted stall")
			assert.Equal(t, tt.stalls, runWalk(t, tt.settings), "stall")
		})
	}
}

func TestWalkAllPairs(t *testing.T) {
	testutil.ForSeeds(t, nil, 1, func(t *testing.T, seed uint64) { // a seed takes a minute
		testutil.CollectGarbageRarely()
		for i, settings := range pairwiseSettings(rand.New(rand.NewPCG(seed, 0))) {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				t.Logf("nodes:\n%s", strings.Join(settings[:], "\n"))
				t.Logf("may stall: %t, stalled: %t", settings.mayStall(), runWalk(t, settings))
			})
		}
	})
}

// walkSettings has the settings of nodes 1 to 4, in the format of parseConfig. Node 1 leads first and
// node 2 last, node 3 lags, and node 4 joins.
type walkSettings [4]string

func onAllNodes(settings string) walkSettings {
	return walkSettings{settings, settings, settings, settings}
}

// walkConfig returns the effective configuration of a node, and whether it is valid.
func walkConfig(settings string) (Config, bool) {
	o := Options{Config: validConfig()}
	var err error
	for assignment := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(assignment, "=")
		err = errors.Join(err, setOption(&o, name, value))
	}
	cfg := o.Config
	if cfg.Storage == StorageWAL {
		cfg.DataDir = nodeDir
	}
	cfg = cfg.Effective()
	return cfg, errors.Join(err, cfg.Validate(), o.Hardware.ValidateLinks()) == nil
}

func (s walkSettings) configs() []Config {
	configs := make([]Config, len(s))
	for i := range s {
		configs[i], _ = walkConfig(s[i])
	}
	return configs
}

// mayStall reports whether a leader that never splits an append may build one that a follower does
// not accept. Whether it does so depends on the backlog.
func (s walkSettings) mayStall() bool {
	const headerSize = 128 // of an append; the framing of the walk's entries adds up to an eighth
	configs := s.configs()
	for i, leader := range configs[:2] {
		largest := headerSize + int(leader.AppendSize+leader.AppendSize/8)
		for j, follower := range configs {
			usable := transport.MaxFrameSize(leader.Compression, int(follower.MaxMessageSize))
			if i != j && !leader.ChunkingStrategy().SplitsAppends() && largest > usable {
				return true
			}
		}
	}
	return false
}

// walkAxes returns the values of each setting in the form name=value. A size of 0 is the default.
func walkAxes() [][]string {
	axis := func(name string, values ...string) []string {
		for _, strategy := range (Config{}).Choices()[name] {
			values = append(values, strategy.Name)
		}
		for i, value := range values {
			values[i] = name + "=" + value
		}
		return values
	}
	return [][]string{
		axis("max-message-size", "512", "1KiB", "4KiB", "32KiB", "64KiB", "4MiB"),
		axis("chunking"),
		axis("chunk-size", "0", "512", "1KiB", "4095", "4KiB", "32KiB"),
		axis("append-size", "0", "1", "512", "4KiB", "64KiB"),
		axis("compression", "none", "gzip", "zstd"),
		axis("peer-transport", "stream", "unary"),
		axis("codec", "proto", "zero-copy"),
		axis("lanes", "split", "shared"),
		axis("batching"),
		axis("packing", "packed", "entry"),
		axis("merge-appends", "false", "true"),
		axis("inflight-bytes", "0", "1", "4KiB", "64KiB"),
		axis("inflight-messages", "1", "256"),
		axis("link-delay", "0s", "1ms"),
		axis("link-loss", "0", "0.02"),
		axis("storage", "memory", "wal"),
		axis("raft-loop"),
		axis("append-count", "0", "2"),
	}
}

// pairwiseSettings returns clusters in which each valid pair of values occurs twice: on all nodes, and
// with one value on the first leader and the other on a follower. It keeps those random clusters that
// add a pair. A pair that has occurred only where a stall is excused is tried again.
func pairwiseSettings(rng *rand.Rand) []walkSettings {
	const candidates = 10_000 // the rarest valid pairs occur in about one of 200
	axes := walkAxes()
	draw := func() string {
		for {
			var values []string
			for _, axis := range axes {
				values = append(values, axis[rng.IntN(len(axis))])
			}
			settings := strings.Join(values, " ")
			cfg, isValid := walkConfig(settings)
			if hasItsLoop := cfg.Storage == StorageWAL || cfg.RaftLoop == DefaultConfig().RaftLoop; isValid && hasItsLoop {
				return settings
			}
		}
	}

	type pair struct {
		leader, follower string
		isMixed          bool
	}
	mustWork := map[pair]bool{} // has the pairs that have occurred
	var clusters []walkSettings
	for i := range candidates {
		s := onAllNodes(draw())
		isMixed := i%4 == 0
		if isMixed {
			s = walkSettings{s[0], draw(), draw(), draw()}
		}
		mayStall := s.mayStall()
		addsPair := false
		for leader := range strings.FieldsSeq(s[0]) {
			for follower := range strings.FieldsSeq(strings.Join(s[1:], " ")) {
				p := pair{leader: leader, follower: follower, isMixed: isMixed}
				if isTested, hasOccurred := mustWork[p]; !hasOccurred || !isTested && !mayStall {
					mustWork[p] = !mayStall
					addsPair = true
				}
			}
		}
		if addsPair {
			clusters = append(clusters, s)
		}
	}
	return clusters
}

const (
	walkTimeout   = 10 * time.Second // after which a step has stalled
	walkRetention = 64               // log entries
)

// walk is a cluster with what has been written to it.
type walk struct {
	*virtualCluster

	t        *testing.T
	settings walkSettings
	voters   []Config
	clients  []*client.Client // of node 1, with and without batching

	minLimit int // the lowest max-message-size of a voter
	minChunk int // the lowest of that, their chunk-size and 32 KiB

	mu     sync.Mutex
	puts   int
	values map[string][]byte // nil for a rejected put
}

// runWalk reports whether the cluster has stalled. It fails the test unless that stall was predicted,
// and a node explains it.
func runWalk(t *testing.T, settings walkSettings) (stalled bool) {
	t.Helper()
	testutil.InVirtualTime(t, func(t *testing.T) {
		w := startWalk(t, settings)
		for _, step := range []struct {
			name string
			run  func() error
		}{
			{name: "values around the limits", run: w.putAroundLimits},
			{name: "largest value", run: w.putLargestValue},
			{name: "burst", run: w.putBurst},
			{name: "lagging follower", run: w.letFollowerLag},
			{name: "snapshot", run: w.addNode},
			{name: "new leader", run: w.changeLeader},
		} {
			if err := errors.Join(step.run(), w.awaitReplication()); err != nil {
				problems := w.problems()
				require.True(t, settings.mayStall(), "%s: %v\n%s", step.name, err, problems)
				require.Contains(t, problems, "set append-size=", "%s: %v", step.name, err)
				stalled = true
				return
			}
		}
		w.readBack()
	})
	return stalled
}

func startWalk(t *testing.T, settings walkSettings) *walk {
	w := &walk{
		virtualCluster: newVirtualCluster(t),
		t:              t,
		settings:       settings,
		voters:         settings.configs()[:3],
		values:         map[string][]byte{},
	}
	w.minLimit = int(w.voters[0].MaxMessageSize)
	w.minChunk = 32 << 10
	for _, cfg := range w.voters {
		w.minLimit = min(w.minLimit, int(cfg.MaxMessageSize))
		w.minChunk = min(w.minChunk, w.minLimit, int(cfg.ChunkSize))
	}
	w.members = startCluster(t, len(w.voters), w.configure)
	w.clients = []*client.Client{w.newClient(t, 1, false), w.newClient(t, 1, true)}
	return w
}

func (w *walk) configure(o *Options) {
	namesAndValues := strings.Fields(strings.ReplaceAll(w.settings[o.Config.ID-1], "=", " "))
	w.withSettings(w.t, namesAndValues...)(o)
	o.Config.LogRetentionEntries = walkRetention
	o.Config.StreamWorkers = 0 // they take long to start
	if o.Config.Storage == StorageWAL {
		o.Hardware.DiskDelay = 3 * time.Millisecond
	}
}

// put writes an incompressible value under a new key. The rejection of a value that the leader cannot
// send in one message is not an error.
func (w *walk) put(size int) (accepted bool, err error) {
	w.mu.Lock()
	w.puts++
	key := fmt.Sprintf("%04d", w.puts)
	cl := w.clients[w.puts%len(w.clients)]
	w.mu.Unlock()

	value := make([]byte, max(1, size))
	_, _ = crand.Read(value) // never fails
	ctx, cancel := context.WithTimeout(w.t.Context(), walkTimeout)
	defer cancel()
	if _, err := cl.Put(ctx, []byte(key), value); err != nil {
		isTooLarge := client.Applied(err) == notApplied && strings.Contains(err.Error(), replica.ErrTooLarge.Error())
		if !isTooLarge || !w.mayReject(size) {
			return false, fmt.Errorf("put of %d bytes: %w", size, err)
		}
		value = nil
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	w.values[key] = value
	return value != nil, nil
}

// mayReject reports whether the settings allow the leader to reject a value of the given size.
func (w *walk) mayReject(size int) bool {
	leader := w.voters[w.members[0].Leader()-1]
	return !leader.ChunkingStrategy().CutsEntries && slices.ContainsFunc(w.members, func(m *testNode) bool {
		return size+packOverhead > transport.MaxFrameSize(leader.Compression, int(m.cfg.MaxMessageSize))
	})
}

func (w *walk) putEach(sizes ...int) error {
	for _, size := range sizes {
		if _, err := w.put(size); err != nil {
			return err
		}
	}
	return nil
}

func (w *walk) putAroundLimits() error {
	var sizes []int
	for _, cfg := range w.voters {
		limits := []int{int(cfg.MaxMessageSize), int(cfg.ChunkSize), int(cfg.AppendSize), int(cfg.InflightBytes)}
		for _, limit := range limits {
			switch {
			case limit > 128*w.minChunk: // it would take too many messages
			case limit > 4*w.minChunk:
				sizes = append(sizes, limit)
			default:
				// The headers of a command, an entry and a frame each move the edge.
				sizes = append(sizes, limit+1, limit, limit-1, limit-32, limit-96, limit-160, limit-packOverhead)
			}
		}
	}
	slices.Sort(sizes)
	return w.putEach(slices.Compact(sizes)...)
}

// putLargestValue searches for the largest value that the leader accepts, and must then replicate.
func (w *walk) putLargestValue() error {
	if w.voters[0].ChunkingStrategy().CutsEntries || w.minLimit > 1<<20 {
		return nil
	}
	for low, high := w.minLimit-transport.MinReceiveLimit, w.minLimit; low+1 < high; {
		middle := (low + high) / 2
		switch accepted, err := w.put(middle); {
		case err != nil:
			return err
		case accepted:
			low = middle
		default:
			high = middle
		}
	}
	return nil
}

// backlog returns the sizes of tiny and medium values that add up to several chunks.
func (w *walk) backlog() []int { return slices.Repeat([]int{1, w.minChunk / 3}, 16) }

func (w *walk) putBurst() error {
	sizes := w.backlog()
	errs := make([]error, len(sizes))
	var writers sync.WaitGroup
	for i, size := range sizes {
		writers.Go(func() { _, errs[i] = w.put(size) })
	}
	writers.Wait()
	return errors.Join(errs...)
}

func (w *walk) letFollowerLag() error {
	w.resetAndRefuse(3)
	defer w.Heal()
	return w.putEach(w.backlog()...)
}

func (w *walk) addNode() error {
	if err := w.putEach(slices.Repeat([]int{1}, walkRetention)...); err != nil {
		return err
	}
	m := startNode(w.t, 4, w.configure)
	w.members = append(w.members, m)
	_, err := w.clients[0].AddLearner(testutil.ContextWithTimeout(w.t, walkTimeout), m.ID(), m.Addr())
	return err
}

// changeLeader also makes node 1 forward the writes.
func (w *walk) changeLeader() error {
	if _, err := w.clients[0].TransferLeadership(testutil.ContextWithTimeout(w.t, walkTimeout), 2); err != nil {
		return err
	}
	return errors.Join(w.putEach(2*w.minChunk+1), w.putBurst())
}

func (w *walk) awaitReplication() error {
	differs := func(m *testNode) bool { return m.Store().State().Index != w.members[0].Store().State().Index }
	for start := time.Now(); slices.ContainsFunc(w.members, differs); time.Sleep(50 * time.Millisecond) {
		if time.Since(start) > walkTimeout {
			return errors.New("a node stays behind")
		}
	}
	return nil
}

// problems returns what the nodes report about their peers.
func (w *walk) problems() string {
	var problems strings.Builder
	for _, m := range w.members {
		for _, peer := range m.transport.PeerStats() {
			if peer.Problem != "" {
				fmt.Fprintf(&problems, "node %d to %d: %s\n", m.ID(), peer.ID, peer.Problem)
			}
		}
	}
	return problems.String()
}

// readBack checks that the new node has exactly the acknowledged values, and that all nodes agree.
func (w *walk) readBack() {
	t := w.t
	joined := w.members[3].fetchStatus(t.Context(), t)
	assert.EqualValues(t, 1, joined.GetCounters()["snapshots_installed"], "snapshots of the new node")
	cl := w.newClient(t, joined.GetNodeId(), false)
	for key, want := range w.values {
		got, err := cl.Get(t.Context(), []byte(key), client.ReadStale)
		require.NoError(t, err)
		require.True(t, bytes.Equal(want, got.GetValue()), "the value of %s (%d bytes) differs", key, len(want))
	}
	for _, m := range w.members {
		assert.Equal(t, joined.GetStateHash(), m.fetchStatus(t.Context(), t).GetStateHash(), "node %d", m.ID())
	}
}
