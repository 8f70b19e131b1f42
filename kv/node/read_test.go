package node

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	"raftlab/kv/internal/httpapi"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// At a round trip of 1 ms, a get does not have to wait until the round of another client has ended.
func TestReadsArePipelinedBetweenZones(t *testing.T) {
	testutil.SkipIfShort(t)
	latency := func(clients int) time.Duration {
		return virtualLoad{
			settings: "link-delay=500us",
			flows:    []flow{{op: getOp(client.ReadLinearizable), clients: clients}},
			warmup:   20 * time.Millisecond,
			duration: 50 * time.Millisecond,
		}.run(t)[0].mean()
	}
	assert.Less(t, latency(8), latency(1)*5/4)
}

// scanOp starts a scan of all keys.
func scanOp(mode client.ReadMode) operation {
	return func(ctx context.Context, cl *client.Client, _ uint64) error {
		for _, err := range cl.Scan(ctx, &kvv1.ScanRequest{}, mode) {
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// startReaders starts a closed loop of each kind of read, each with a client of its own. The returned
// function ends them, and returns the highest latency of each kind. No read may fail.
func (c *virtualCluster) startReaders(
	t *testing.T, cfg client.Config, mode client.ReadMode,
) (stop func() map[string]time.Duration) {
	t.Helper()
	var (
		readers sync.WaitGroup
		mu      sync.Mutex
		highest = map[string]time.Duration{}
	)
	running, cancel := context.WithCancel(t.Context())
	cfg.DialOptions = []grpc.DialOption{grpc.WithContextDialer(c.Dialer("127.0.2.1"))}
	for kind, read := range map[string]operation{"unary": getOp(mode), "batched": getOp(mode), "scan": scanOp(mode)} {
		cfg.Unary = kind == "unary"
		cl, err := client.New(cfg)
		require.NoError(t, err)
		t.Cleanup(func() { _ = cl.Close() })
		readers.Go(func() {
			for running.Err() == nil {
				start := time.Now()
				assert.NoError(t, read(t.Context(), cl, 0), kind)
				mu.Lock()
				highest[kind] = max(highest[kind], time.Since(start))
				mu.Unlock()
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	time.Sleep(200 * time.Millisecond)
	return func() map[string]time.Duration {
		cancel()
		readers.Wait()
		return highest
	}
}

// dropLeaderLinks drops all packets between node 1 and the given followers until Heal is called.
func (c *virtualCluster) dropLeaderLinks(followers ...uint64) {
	for _, id := range followers {
		c.SetLinks(simnet.Link{Partitioned: true},
			simnet.Route{From: hostOf(1), To: hostOf(id)}, simnet.Route{From: hostOf(id), To: hostOf(1)})
	}
}

var threeEndpoints = []string{hostOf(1) + ":1", hostOf(2) + ":1", hostOf(3) + ":1"}

func TestReadsLeaveAPartitionedLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, mode := range []client.ReadMode{client.ReadLinearizable, client.ReadLease, client.ReadFollower} {
		testutil.InVirtualTime(t, func(t *testing.T) {
			c := startVirtualCluster(t, 3)
			stop := c.startReaders(t, client.Config{Endpoints: threeEndpoints}, mode)
			c.dropLeaderLinks(2, 3)
			limit := c.untilNewLeader(t) + 600*time.Millisecond
			for kind, latency := range stop() {
				assert.Less(t, latency, limit, "read=%v, %s", mode, kind)
			}
		})
	}
}

// A read that a follower rejects during the election must not go to the leader that has gone silent.
func TestRejectedReadsAvoidASilentLeader(t *testing.T) {
	testutil.SkipIfShort(t)
	cfg := client.Config{
		Endpoints: []string{threeEndpoints[1], threeEndpoints[0], threeEndpoints[2]},
		Distance: func(address string) time.Duration {
			if address == threeEndpoints[1] {
				return 0
			}
			return time.Millisecond
		},
	}
	for name, tt := range map[string]struct {
		mode   client.ReadMode
		warmUp time.Duration
	}{
		"first refresh during the election": {mode: client.ReadLinearizable},
		"nearest follower":                  {mode: client.ReadFollower, warmUp: time.Second},
		"nearest follower of a new client":  {mode: client.ReadFollower},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3)
				stop := c.startReaders(t, cfg, tt.mode)
				time.Sleep(tt.warmUp)
				c.Disconnect(hostOf(1), true)
				defer c.Disconnect(hostOf(1), false) // lets the network drop what it holds
				election := c.untilNewLeader(t)
				for kind, latency := range stop() {
					assert.Less(t, latency, election+500*time.Millisecond, kind)
				}
			})
		})
	}
}

// Each outage of a link holds up follower reads for one election timeout, however long it lasts.
func TestFollowerReadsWithAFlappingLink(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3)
		stop := c.startReaders(t, client.Config{Endpoints: threeEndpoints}, client.ReadFollower)
		for range 3 {
			c.dropLeaderLinks(2)
			time.Sleep(3 * time.Second)
			c.Heal()
			time.Sleep(2 * time.Second)
		}
		for kind, latency := range stop() {
			assert.Less(t, latency, 1200*time.Millisecond, kind)
		}
	})
}

// A client with one endpoint gets its response once there is a leader again, whether or not it retries.
func TestReadsAtOneEndpointWaitForALeader(t *testing.T) {
	testutil.InVirtualTime(t, func(t *testing.T) {
		c := startVirtualCluster(t, 3)
		cfg := client.Config{Endpoints: threeEndpoints[1:2], EndpointsOnly: true}
		defer c.startReaders(t, cfg, client.ReadLinearizable)()
		cfg.RetryTimeout = -1
		defer c.startReaders(t, cfg, client.ReadLinearizable)()
		// To node 2 this looks like a slow election, but one that no split vote can prolong.
		c.dropLeaderLinks(2)
		time.AfterFunc(2*time.Second, c.Heal)
		response := httptest.NewRecorder()
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/keys/absent", nil)
		httpapi.HandleKeys(c.members[1].Node.kv, http.NotFoundHandler()).ServeHTTP(response, request)
		assert.Contains(t, response.Body.String(), "the key does not exist")
	})
}
