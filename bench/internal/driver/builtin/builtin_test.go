package builtin_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

func TestNewClientRequiresEndpoints(t *testing.T) {
	_, err := builtin.Raftkv().NewClient(driver.Options{})
	require.ErrorContains(t, err, "target raftkv has no endpoints")
}

func openSender(t *testing.T, o driver.Options) load.Sender {
	t.Helper()
	targetClient, err := builtin.Raftkv().NewClient(o)
	require.NoError(t, err)
	s, err := targetClient.Open(t.Context(), 0)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, targetClient.Close())
	})
	return s
}

func put(key, value string) *load.Op {
	return &load.Op{Kind: load.Put, Key: []byte(key), Value: []byte(value)}
}
func get(key string) *load.Op { return &load.Op{Kind: load.Get, Key: []byte(key)} }

// The client reconnects when the server comes back at the same address.
func TestClientReconnects(t *testing.T) {
	testutil.SkipIfShort(t)
	cfg := cluster.Config{Nodes: 1, Node: node.DefaultConfig(), DataRoot: t.TempDir()}
	cfg.Node.Storage = node.StorageWAL
	c := clustertest.Start(t, cfg)
	s := openSender(t, driver.Options{Endpoints: c.Endpoints()})
	responds := func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		return s(ctx, put("a", "1")).Err == nil
	}
	require.NoError(t, s(t.Context(), put("a", "1")).Err)
	require.NoError(t, c.Node(1).Kill())
	require.False(t, responds(), "a stopped server responded")
	_, err := c.Restart(t.Context(), 1)
	require.NoError(t, err)
	require.Eventually(t, responds, time.Minute, 10*time.Millisecond)
}

// After a leader change, calls go straight to the new leader, even though the old one still
// responds.
func TestClientFollowsNewLeader(t *testing.T) {
	c := clienttest.Start(t, 2)
	s := openSender(t, driver.Options{Endpoints: c.Addresses()})
	require.NoError(t, s(t.Context(), put("a", "1")).Err)
	c.SetLeader(2)
	before := c.Node(1).CallCount(clienttest.Put)
	for range 10 {
		require.NoError(t, s(t.Context(), put("a", "1")).Err)
	}
	assert.LessOrEqual(t, c.Node(1).CallCount(clienttest.Put)-before, 2, "puts that reached the old leader, out of 10")
}

func TestSendHonorsContext(t *testing.T) {
	c := clienttest.Start(t, 1)
	c.Node(1).Script(clienttest.Put, clienttest.Step{Delay: time.Minute})
	silent := openSender(t, driver.Options{Endpoints: c.Addresses()})
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	require.Error(t, silent(ctx, put("a", "1")).Err, "a silent server responded")
}

func loadPlan() load.Plan {
	return load.Plan{
		Config: load.Config{
			Clients: 4, ReadRatio: 0.5, Keys: 50, KeyDistribution: load.Uniform, ValueSize: 64, Seed: 1,
		},
		Warmup:   50 * time.Millisecond,
		Duration: 200 * time.Millisecond,
	}
}

// TestLoadOnACluster puts load on a cluster in each RPC style, and reads back every acknowledged
// write.
func TestLoadOnACluster(t *testing.T) {
	testutil.SkipIfShort(t)
	cfg := clustertest.WithStableLeader(cluster.Config{})
	c := clustertest.Start(t, cfg)
	for _, tt := range []struct {
		calls, read string
	}{
		{calls: param.CallsUnary.Value},
		{calls: param.CallsUnary.Value, read: "lease"},
		{calls: param.CallsUnary.Value, read: "follower"},
		{calls: param.CallsUnary.Value, read: "stale"},
		{calls: param.CallsBatched.Value},
		{calls: param.CallsBatched.Value, read: "follower"},
	} {
		o := driver.Options{
			Endpoints: c.Endpoints(), Conns: 2, Calls: tt.calls, Read: tt.read,
		}
		targetClient, err := builtin.Raftkv().NewClient(o)
		require.NoError(t, err)
		cfg := loadPlan()
		err = load.WriteKeys(t.Context(), cfg.Config, load.Bulk{}, targetClient, load.Put)
		require.NoError(t, err)
		var r *load.Measurement
		// A busy machine may complete no operation within the short window.
		for _, cfg.Duration = range []time.Duration{200 * time.Millisecond, 5 * time.Second} {
			if r, err = load.Run(t.Context(), cfg, targetClient, load.Hooks{}); err != nil {
				t.Fatalf("%+v: %v", tt, err)
			}
			if r.Operations > 0 {
				break
			}
		}
		if r.Operations == 0 || r.Errors != 0 || r.NotFound != 0 && tt.read != "stale" {
			t.Errorf("%+v: %d operations, %v, %d missing", tt, r.Operations, r.ErrorsByCode, r.NotFound)
		}
		verifyReadBack(t, targetClient, r, tt.read == "stale")
		assert.NoError(t, targetClient.Close())
	}
}

// verifyReadBack checks the revision of every key. With stale reads, it waits for the revision to
// appear.
func verifyReadBack(t *testing.T, targetClient driver.Client, r *load.Measurement, stale bool) {
	t.Helper()
	s, err := targetClient.Open(t.Context(), 0)
	require.NoError(t, err)
	for i, revision := range r.AckedRevisions {
		read := func() load.Result {
			return s(t.Context(), &load.Op{Kind: load.Get, Key: r.Plan.AppendKey(nil, i)})
		}
		got := read()
		deadline := time.Now().Add(30 * time.Second)
		for stale && got.ModRevision < revision && time.Now().Before(deadline) {
			time.Sleep(time.Millisecond)
			got = read()
		}
		if got.Err != nil || !got.Found || got.ModRevision < revision || len(got.Value) != r.Plan.ValueSize {
			t.Errorf("key %d: %+v, acknowledged at %d", i, got, revision)
		}
	}
}

// Each read mode sends its gets to the expected number of nodes.
func TestReadRouting(t *testing.T) {
	t.Parallel()
	cfg := clustertest.WithStableLeader(cluster.Config{})
	c := clustertest.Start(t, cfg)
	count := func(name string) (counts []uint64) {
		for _, n := range c.Nodes() {
			st, err := c.Status(t.Context(), n)
			require.NoError(t, err)
			counts = append(counts, st.GetCounters()[name])
		}
		return counts
	}
	const gets = 30
	for _, calls := range []string{param.CallsUnary.Value, param.CallsBatched.Value} {
		for read, counters := range map[string][]string{
			"linearizable": {"reads"}, "follower": {"reads"}, "lease": {"lease_reads", "lease_fallbacks"}, "stale": nil,
		} {
			targetClient, err := builtin.Raftkv().NewClient(driver.Options{
				Endpoints: c.Endpoints(), Calls: calls, Read: read,
			})
			require.NoError(t, err)
			before := make(map[string][]uint64)
			for _, counter := range []string{"reads", "lease_reads", "lease_fallbacks"} {
				before[counter] = count(counter)
			}
			for client := range 3 {
				s, err := targetClient.Open(t.Context(), client)
				require.NoError(t, err)
				for range gets / 3 {
					require.NoError(t, s(t.Context(), get("a")).Err, "%s, %s", calls, read)
				}
			}
			assert.NoError(t, targetClient.Close())
			total := uint64(0)
			servingNodes := 0
			for _, counter := range counters {
				for i, n := range count(counter) {
					if n -= before[counter][i]; n > 0 {
						total += n
						servingNodes++
					}
				}
			}
			wantNodes := map[string]int{"linearizable": 1, "follower": 3, "stale": 0}
			if want, ok := wantNodes[read]; ok {
				assert.Equal(t, want, servingNodes, "nodes that served gets: %s %s", calls, read)
			}
			if read != "stale" {
				assert.EqualValues(t, gets, total, "gets served: %s %s", calls, read)
			}
		}
	}
	_, err := builtin.Raftkv().NewClient(driver.Options{Endpoints: c.Endpoints(), Read: "dirty"})
	want := `target raftkv: read="dirty" is not one of linearizable, lease, follower, stale`
	require.EqualError(t, err, want)
}

// With attempt-timeout, a get that receives no response is retried on another node.
func TestAttemptTimeout(t *testing.T) {
	c := clienttest.Start(t, 2)
	c.Node(1).Script(clienttest.Get, clienttest.Step{Delay: time.Minute})
	options := driver.Options{Endpoints: c.Addresses(), AttemptTimeout: 100 * time.Millisecond}
	s := openSender(t, options)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	assert.NoError(t, s(ctx, get("a")).Err)
}
