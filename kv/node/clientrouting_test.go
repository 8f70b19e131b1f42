package node

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const routingClientHost = "127.0.2.1"

// newRoutingClient returns a client that has all nodes as endpoints and is connected to the leader.
func (c *virtualCluster) newRoutingClient(t *testing.T, cfg client.Config) *client.Client {
	t.Helper()
	for _, m := range c.members {
		cfg.Endpoints = append(cfg.Endpoints, hostOf(m.ID())+":1")
	}
	if cfg.DialOptions == nil {
		cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(c.Dialer(routingClientHost))}
	}
	cl, err := client.New(cfg)
	require.NoError(t, err)
	t.Cleanup(func() { _ = cl.Close() })
	require.NoError(t, clientPut(t.Context(), cl))
	return cl
}

type clientCall func(context.Context, *client.Client) error

func clientPut(ctx context.Context, cl *client.Client) error {
	_, err := cl.Put(ctx, []byte("key"), nil)
	return err
}

func clientGet(mode client.ReadMode) clientCall {
	return func(ctx context.Context, cl *client.Client) error {
		_, err := cl.Get(ctx, []byte("key"), mode)
		return err
	}
}

func clientScan(ctx context.Context, cl *client.Client) error {
	for _, err := range cl.Scan(ctx, &kvv1.ScanRequest{}, client.ReadFollower) {
		if err != nil {
			return err
		}
	}
	return nil
}

// stalls repeats the call for 15 seconds. It returns the number of calls that failed or were slow,
// and the time that they took.
func (call clientCall) stalls(t *testing.T, cl *client.Client, deadline time.Duration) (n int, total time.Duration) {
	t.Helper()
	const pause = 130 * time.Millisecond
	for end := time.Now().Add(15 * time.Second); time.Now().Before(end); time.Sleep(pause) {
		start := time.Now()
		if err := call(testutil.ContextWithTimeout(t, deadline), cl); err != nil || time.Since(start) > pause {
			n++
			total += time.Since(start)
		}
	}
	return n, total
}

// getsServedBy makes 30 reads and returns how many of them node m served.
func getsServedBy(t *testing.T, m *testNode, cl *client.Client, mode client.ReadMode) uint64 {
	t.Helper()
	before := m.Node.kv.Histograms().Gets.Snapshot().Count()
	for range 30 {
		require.NoError(t, clientGet(mode)(t.Context(), cl))
	}
	return m.Node.kv.Histograms().Gets.Snapshot().Count() - before
}

// A follower that is partitioned from the leader stalls one read. It still serves stale reads, and
// gets its share of the others once it has recovered.
func TestClientAvoidsPartitionedFollower(t *testing.T) {
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		call     clientCall
		unary    bool
		deadline time.Duration
	}{
		"batched":        {call: clientGet(client.ReadFollower), deadline: time.Minute},
		"unary":          {call: clientGet(client.ReadFollower), unary: true, deadline: time.Minute},
		"short deadline": {call: clientGet(client.ReadFollower), deadline: 200 * time.Millisecond},
		"scan":           {call: clientScan, deadline: time.Minute},
	}, "batched") {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3)
				cl := c.newRoutingClient(t, client.Config{Unary: tt.unary})
				c.SetLinks(simnet.Link{Partitioned: true}, simnet.Route{From: hostOf(3), To: hostOf(1)})
				n, total := tt.call.stalls(t, cl, tt.deadline)
				assert.Equal(t, 1, n)
				assert.LessOrEqual(t, total, 3*time.Second+10*time.Millisecond) // includes the retry
				assert.InDelta(t, 10, getsServedBy(t, c.members[2], cl, client.ReadStale), 1, "a probe may add one")

				c.Heal()
				time.Sleep(5 * time.Second)
				assert.EqualValues(t, 10, getsServedBy(t, c.members[2], cl, client.ReadFollower))
			})
		})
	}
}

// If only the client cannot reach the leader, its calls go through a follower. Neither leader hints
// nor refreshes take them back before the leader responds again. This network has no TCP
// acknowledgments to go by, like a path through a proxy.
func TestClientAvoidsUnreachableLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	const deadline = 2 * time.Second
	for name, tt := range map[string]struct {
		call           clientCall
		attemptTimeout time.Duration
		want           int
	}{
		"put":                {call: clientPut, attemptTimeout: time.Second, want: 1},
		"linearizable":       {call: clientGet(client.ReadLinearizable), attemptTimeout: time.Second, want: 1},
		"lease":              {call: clientGet(client.ReadLease), attemptTimeout: time.Second, want: 1},
		"stale":              {call: clientGet(client.ReadStale), want: 1},
		"no attempt timeout": {call: clientPut, want: 4}, // three more start before the probe times out
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3)
				cl := c.newRoutingClient(t, client.Config{AttemptTimeout: tt.attemptTimeout})
				c.SetLinks(simnet.Link{Partitioned: true}, simnet.Route{From: routingClientHost, To: hostOf(1)})
				n, _ := tt.call.stalls(t, cl, deadline)
				assert.Equal(t, tt.want, n)

				c.Heal()
				time.Sleep(10 * time.Second)
				assert.EqualValues(t, 30, getsServedBy(t, c.members[0], cl, client.ReadLinearizable))
			})
		})
	}
}

// Neither a large value on a slow link nor a deadline that expires behind it drives a client away
// from the leader.
func TestClientStaysWithSlowLeader(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3)
		dialer, throttle := c.ThrottledDialer(routingClientHost)
		options := []grpc.DialOption{grpc.WithContextDialer(dialer)}
		cl := c.newRoutingClient(t, client.Config{RefreshInterval: -1, DialOptions: options})
		throttle(256 << 10)
		time.AfterFunc(100*time.Millisecond, func() {
			assert.ErrorIs(t, clientPut(testutil.ContextWithTimeout(t, time.Millisecond), cl), context.DeadlineExceeded)
		})
		_, err := cl.Put(t.Context(), []byte("large"), make([]byte, 2<<20))
		require.NoError(t, err)
		assert.EqualValues(t, 30, getsServedBy(t, c.members[0], cl, client.ReadLinearizable))
	})
}
