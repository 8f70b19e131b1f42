package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/storage/storagetest"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A leader holds a lease that relies on the long election timeout of its followers. It is
// partitioned, and they restart with a short timeout. They must not elect a leader while the lease
// lasts, however often they restart.
func TestLeasePromiseSurvivesRestarts(t *testing.T) {
	for _, restarts := range testutil.FewIfShort(t, []int{1, 2}) {
		t.Run(fmt.Sprint(restarts), func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) { testLeasePromise(t, restarts) })
		})
	}
}

func testLeasePromise(t *testing.T, restarts int) {
	const (
		longTick  = time.Second
		shortTick = 100 * time.Millisecond
	)
	network := simnet.New(1)
	t.Cleanup(func() { time.Sleep(time.Minute) }) // lets the network deliver what the stopped nodes sent last
	disks := []*storagetest.FS{storagetest.New(), storagetest.New(), storagetest.New()}
	withTick := func(tick time.Duration) func(*Options) {
		return func(o *Options) {
			host := fmt.Sprintf("127.0.1.%d", o.Config.ID)
			withWAL(nodeDir, 64<<20)(o)
			o.fs = disks[o.Config.ID-1]
			o.Config.Tick = tick
			o.Config.Advertise = host + ":1"
			o.Config.AdvertisePeer = host + ":2"
			o.ClientListener = network.Listen(o.Config.Advertise)
			o.PeerListener = network.Listen(o.Config.AdvertisePeer)
			o.ClientDial = network.Dialer(host)
			o.PeerDial = network.Dialer(host)
		}
	}
	members := startCluster(t, 3, withTick(longTick))
	old := members[0]
	others := members[1:]
	restart := func() {
		for i, m := range others {
			require.NoError(t, m.Stop(testutil.ContextWithTimeout(t, 0)))
			others[i] = startNode(t, m.ID(), withTick(shortTick))
		}
	}
	leaseRead := func() error {
		request := &kvv1.GetRequest{Key: []byte("key"), Consistency: kvv1.Consistency_CONSISTENCY_LEASE}
		_, err := old.KV().Get(testutil.ContextWithTimeout(t, time.Millisecond), request)
		return err
	}
	require.NoError(t, leaseRead())

	const leaderHost = "127.0.1.1"
	for _, host := range []string{"127.0.1.2", "127.0.1.3"} {
		network.SetLinks(simnet.Link{Partitioned: true}, simnet.Route{From: leaderHost, To: host},
			simnet.Route{From: host, To: leaderHost})
	}
	defer network.Heal()
	partitioned := time.Now()
	for range restarts {
		restart()
		time.Sleep(shortTick)
	}
	var lastLeaseRead time.Duration
	for others[0].Leader() == 0 {
		require.Less(t, time.Since(partitioned), time.Minute, "the other nodes elected no leader")
		if leaseRead() == nil {
			lastLeaseRead = time.Since(partitioned)
		}
		time.Sleep(10 * time.Millisecond)
	}
	require.Error(t, leaseRead(), "a lease read at the old leader after another was elected")
	require.Greater(t, lastLeaseRead, 5*longTick, "the old leader had no long lease, so this test proves nothing")

	// Once the old promise has expired, a restart no longer waits for it. Only the start of an election has
	// a deadline, because the two nodes tick together, and so one in ten of their votes is split.
	time.Sleep(10 * longTick)
	restart()
	term := others[0].fetchStatus(t.Context(), t).GetTerm()
	time.Sleep(5 * longTick)
	assert.Greater(t, others[0].fetchStatus(t.Context(), t).GetTerm(), term, "no election has started")
}
