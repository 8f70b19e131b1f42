package replica

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"
)

// A read contacts only the faster of two followers. If that one stops responding, the read falls
// back to the other after readHedgeDelay, and later reads are not delayed. A response for a round
// that was never started is ignored.
func TestReadContactsOnlyAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		isHeartbeat := func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgHeartbeat }
		net, all, heartbeats := countMessages(t, isHeartbeat)
		reads := func(count int) time.Duration {
			start := time.Now()
			for range count {
				_, err := read(all[0], "key")
				require.NoError(t, err)
			}
			return time.Since(start)
		}
		time.Sleep(all[0].cfg.Tick)
		reads(2) // the first read after a tick contacts both followers
		heartbeats.Store(0)
		assert.Zero(t, reads(100), "duration of 100 reads")
		assert.EqualValues(t, 100, heartbeats.Load(), "heartbeats for 100 reads")

		all[0].Step(&raftpb.Message{
			Type:    raftpb.MsgHeartbeatResp.Enum(),
			From:    new(uint64(2)),
			To:      new(uint64(1)),
			Term:    new(termOf(t, all[0])),
			Context: bytes.Repeat([]byte{255}, 8),
		})
		for _, silent := range []uint64{2, 3} {
			net.partition(silent)
			assert.LessOrEqual(t, reads(100), readHedgeDelay, "duration of 100 reads without node %d", silent)
		}
	})
}

// With an even number of voters, a quorum is the leader plus half of all voters. A read contacts
// that many followers right away.
func TestReadsWithAnEvenNumberOfVoters(t *testing.T) {
	for _, voters := range []int{2, 4} {
		synctest.Test(t, func(t *testing.T) {
			_, all := startReplicas(t, voters, func(c *Config) { c.Tick = time.Second })
			formCluster(t, all)
			time.Sleep(all[0].cfg.Tick)
			var start time.Time
			for i := range 12 {
				if i == 2 { // the first reads after a tick contact all followers
					start = time.Now()
				}
				_, err := read(all[0], "key")
				require.NoError(t, err)
			}
			assert.Zero(t, time.Since(start), "duration of 10 reads with %d voters", voters)
		})
	}
}

func termOf(t *testing.T, r *Replica) uint64 {
	t.Helper()
	s, err := r.Status(t.Context())
	require.NoError(t, err)
	return s.Term
}
