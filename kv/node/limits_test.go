package node

import (
	"bytes"
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/setting"
)

// totalCounters returns the counters of a node, with those of its peers added up.
func totalCounters(t *testing.T, n *testNode) map[string]uint64 {
	t.Helper()
	status, err := n.status(n.ctx)
	require.NoError(t, err)
	counters := maps.Clone(status.GetCounters())
	for _, peer := range status.GetTransport() {
		for name, value := range peer.GetCounters() {
			counters[name] += value
		}
	}
	return counters
}

// limitLoad is a closed loop on three nodes. The round trip to node 2 takes 10 ms, and that to node 3
// five times as long.
type limitLoad struct {
	settings  string // names and values, separated by spaces
	clients   int
	valueSize int // of a put, or 0 for gets
	isRandom  bool
}

// run returns the increase of the leader's counters.
func (l limitLoad) run(t *testing.T) (counters map[string]uint64) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3, strings.Fields(l.settings)...)
		for id, delay := range map[uint64]time.Duration{2: 5 * time.Millisecond, 3: 25 * time.Millisecond} {
			c.SetLinks(simnet.Link{Delay: delay},
				simnet.Route{From: hostOf(1), To: hostOf(id)}, simnet.Route{From: hostOf(id), To: hostOf(1)})
		}
		cl := c.newClient(t, 1, true)
		before := totalCounters(t, c.members[0])
		var clients sync.WaitGroup
		for i := range l.clients {
			clients.Go(func() {
				time.Sleep(time.Duration(i) * 300 * time.Microsecond)
				key := []byte{'k', byte(i)}
				random := rand.NewChaCha8([32]byte{byte(i)})
				for range 8 {
					value := bytes.Repeat([]byte{'v'}, l.valueSize)
					if l.isRandom {
						_, _ = random.Read(value)
					}
					if l.valueSize == 0 {
						_, _ = cl.Get(t.Context(), key, client.ReadLinearizable)
					} else {
						_, _ = cl.Put(t.Context(), key, value) // admission-bytes rejects some
					}
				}
			})
		}
		clients.Wait()
		counters = totalCounters(t, c.members[0])
		for name := range counters {
			counters[name] -= before[name]
		}
	})
	return counters
}

// Each load reaches exactly the limits that it lists.
func TestLimitsAreCountedWhenTheyBind(t *testing.T) {
	const (
		linger = "batching linger linger 5ms "
		unary  = "peer-transport unary "
		serial = "storage wal raft-loop serial packing entry "
		merged = "merge-appends true batching none "
	)
	small := func(clients int, settings string) limitLoad {
		return limitLoad{settings: settings, clients: clients, valueSize: 256}
	}
	large := func(clients int, settings string) limitLoad {
		return limitLoad{settings: settings, clients: clients, valueSize: 100 << 10}
	}
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		load limitLoad
		want string // the counters, without the suffix _reached
		may  string // a counter that depends on whether writes happen to arrive together
	}{
		"small values":         {load: small(8, "")},
		"large values":         {load: large(2, "")},
		"no batching":          {load: small(8, "batching none")},
		"linger":               {load: small(8, linger), want: "linger"},
		"batch-count":          {load: small(8, "batching linger linger 500ms batch-count 8"), want: "batch_count"},
		"batch-size":           {load: small(1, linger+"batch-size 200"), want: "batch_size"},
		"chunk-size":           {load: large(1, "chunk-size 16KiB"), want: "chunk_size"},
		"chunk-size, merging":  {load: small(8, unary+"chunk-size 512"), want: "chunk_size"},
		"max-message-size":     {load: large(1, "max-message-size 16KiB"), want: "chunk_size max_message_size"},
		"one entry per append": {load: large(1, "append-size 1KiB")},
		"append-size, merging": {load: small(8, unary+"append-size 512"), want: "merged_append_size", may: "append_size"},
		"inflight-messages":    {load: small(8, "inflight-messages 2"), want: "inflight_messages"},
		"merged appends":       {load: small(8, merged)},
		"merged, in flight":    {load: small(8, merged+"inflight-messages 2"), want: "inflight_messages"},
		"slow follower":        {load: small(1, "inflight-messages 2")},
		"append-count": {
			load: small(8, serial+"append-count 2 inflight-messages 1"), want: "append_count inflight_messages",
		},
		"append-count, merging": {
			load: small(8, serial+unary+"append-count 2"), want: "merged_append_count", may: "append_count",
		},
		"append-count, unused": {load: small(8, serial+"append-count 8")},
		"follower falls behind": {
			load: large(1, "inflight-messages 2 append-size 1KiB"), want: "append_size inflight_messages",
		},
		"inflight-bytes": {
			load: large(4, "append-size 128KiB inflight-bytes 128KiB"), want: "append_size inflight_size",
		},
		"grpc-window":         {load: large(1, "grpc-window 64KiB"), want: "client_window grpc_window"},
		"grpc-window, unused": {load: limitLoad{settings: "grpc-window 64KiB", clients: 1, valueSize: 4 << 10}},
		"log-retention":       {load: large(1, "log-retention 128KiB"), want: "log_retention"},
		"admission-bytes":     {load: large(4, "admission-bytes 128KiB"), want: "admission_size"},
		"read rounds": {
			load: limitLoad{settings: "inflight-read-rounds 1", clients: 8}, want: "inflight_read_rounds",
		},
		"read rounds, unused": {load: limitLoad{settings: "inflight-read-rounds 1", clients: 1}},
		"read rounds, enough": {load: limitLoad{clients: 8}},
	}, "small values", "batch-count", "max-message-size", "inflight-messages", "admission-bytes") {
		t.Run(name, func(t *testing.T) {
			var reached []string
			for counter, n := range tt.load.run(t) {
				if limit, ok := strings.CutSuffix(counter, "_reached"); ok && n > 0 && limit != tt.may {
					reached = append(reached, limit)
				}
			}
			slices.Sort(reached)
			assert.Equal(t, tt.want, strings.Join(reached, " "))
		})
	}
}

// exercisedSettings returns the settings for which the counters hold evidence.
func exercisedSettings(counters map[string]uint64) []string {
	var names []string
	for _, s := range setting.List(&Config{}) {
		if slices.ContainsFunc(s.Evidence, func(counter string) bool { return counters[counter] > 0 }) {
			names = append(names, s.Name)
		}
	}
	return names
}

func TestLightLoadExercisesOnlyWhatEveryWriteUses(t *testing.T) {
	for _, settings := range []string{"", "lanes shared max-request-size 1MiB link-bandwidth 10MB/s", "storage wal"} {
		counters := limitLoad{settings: settings, clients: 1, valueSize: 256}.run(t)
		want := []string{"peer-transport", "codec", "merge-appends", "storage", "sync", "raft-loop"}
		assert.ElementsMatch(t, want, exercisedSettings(counters), settings)
	}
}

func TestLoadsThatExerciseASetting(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksMetrics)
	for _, tt := range []struct {
		name, settings string
		valueSize      int
		want           bool
	}{
		{name: "lanes", settings: "lanes shared", valueSize: 256},
		{name: "lanes", settings: "lanes shared", valueSize: 100 << 10, want: true},
		{name: "lanes", settings: "chunking paced chunk-size 4KiB", valueSize: 8 << 10, want: true},
		{name: "lanes", settings: "link-bandwidth 100kB/s", valueSize: 256, want: true},
		{name: "lanes", settings: "peer-transport unary", valueSize: 256, want: true},
		{name: "max-request-size", settings: "max-request-size 128KiB", valueSize: 100 << 10},
		{name: "max-request-size", settings: "max-request-size 1KiB", valueSize: 256, want: true},
		{name: "grpc-write-buffer", settings: "grpc-write-buffer 4KiB", valueSize: 256},
		{name: "grpc-write-buffer", settings: "grpc-write-buffer 4KiB", valueSize: 8 << 10, want: true},
		{name: "stream-workers", settings: "stream-workers 16", valueSize: 256},
		{name: "stream-workers", settings: "stream-workers 2", valueSize: 256, want: true},
	} {
		counters := limitLoad{settings: tt.settings, clients: 4, valueSize: tt.valueSize}.run(t)
		assert.Equal(t, tt.want, slices.Contains(exercisedSettings(counters), tt.name), "%+v", tt)
	}
}

func TestLargeResponsesAreCounted(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 1)
		cl := c.newClient(t, 1, true)
		key := []byte("k")
		_, err := cl.Put(t.Context(), key, make([]byte, 100<<10))
		require.NoError(t, err)
		require.Zero(t, totalCounters(t, c.members[0])["client_full_write_buffers"])
		_, err = cl.Get(t.Context(), key, client.ReadLinearizable)
		require.NoError(t, err)
		assert.Positive(t, totalCounters(t, c.members[0])["client_full_write_buffers"])
	})
}

func TestSharingIsCounted(t *testing.T) {
	for settings, want := range map[string][2]bool{
		"batching linger":               {true, true},
		"batching linger packing entry": {true, false},
		"batching none":                 {false, false},
	} {
		counters := limitLoad{settings: settings, clients: 8, valueSize: 256}.run(t)
		assert.Equal(t, want, [2]bool{counters["proposals_batched"] > 0, counters["entries_packed"] > 0}, settings)
	}
}

func TestDelayedProposalsAreCounted(t *testing.T) {
	for settings, want := range map[string]bool{
		"batching greedy storage wal disk-delay 50ms":   false,
		"batching adaptive storage wal disk-delay 50ms": true,
		"batching adaptive":                             false,
		"batching linger":                               true,
	} {
		counters := limitLoad{settings: settings, clients: 8, valueSize: 256}.run(t)
		assert.Equal(t, want, counters["proposals_delayed"] > 0, settings)
	}
}

func TestCompressionSavingsAreCounted(t *testing.T) {
	const sent = 2 * 8 * (16 << 10) // to both followers
	load := limitLoad{settings: "compression zstd", clients: 1, valueSize: 16 << 10}
	assert.InEpsilon(t, sent, load.run(t)["compression_saved_bytes"], 0.05)
	load.isRandom = true
	assert.Less(t, load.run(t)["compression_saved_bytes"], uint64(sent/100))
}

// A limit that every write reaches on its own turns batching=adaptive off.
func TestLimitThatPreventsWaitingIsCounted(t *testing.T) {
	testutil.SkipIfShort(t)
	staggered := flow{clients: 4, op: func(ctx context.Context, cl *client.Client, n uint64) error {
		time.Sleep(time.Duration(n%4) * time.Millisecond) // no write finds another in the queue
		return putOp(256)(ctx, cl, n)
	}}
	for limit, want := range map[string]struct{ count, size bool }{
		"batch-count=1":  {count: true},
		"batch-size=200": {size: true},
		"batch-count=5":  {},
	} {
		virtualLoad{
			settings: slowDisk + "batching=adaptive " + limit,
			flows:    []flow{staggered},
			duration: time.Second,
			background: func(c *virtualCluster, _ func() bool) {
				time.Sleep(time.Second)
				counters := totalCounters(t, c.members[0])
				assert.Equal(t, want.count, counters["batch_count_reached"] > 0, limit)
				assert.Equal(t, want.size, counters["batch_size_reached"] > 0, limit)
			},
		}.run(t)
	}
}
