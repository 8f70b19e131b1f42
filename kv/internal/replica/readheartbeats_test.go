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

// A read asks one follower of two, the one that answers first. When that one is silent, the
// read waits for the other no longer than readHedgeDelay, and the next reads don't wait. An answer
// to a round that never was changes nothing.
func TestReadContactsOnlyAQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		net, all, heartbeats := countMessages(t, func(m *raftpb.Message) bool { return m.GetType() == raftpb.MsgHeartbeat })
		reads := func(count int) time.Duration {
			began := time.Now()
			for range count {
				_, err := read(all[0], "key")
				require.NoError(t, err)
			}
			return time.Since(began)
		}
		time.Sleep(all[0].cfg.Tick)
		reads(2) // the first after a tick asks both
		heartbeats.Store(0)
		if took := reads(100); took > 0 || heartbeats.Load() != 100 {
			t.Errorf("100 reads took %v and %d heartbeats", took, heartbeats.Load())
		}
		all[0].Step(&raftpb.Message{
			Type: raftpb.MsgHeartbeatResp.Enum(), From: new(uint64(2)), To: new(uint64(1)), Term: new(termOf(t, all[0])),
			Context: bytes.Repeat([]byte{255}, 8),
		})
		for _, silent := range []uint64{2, 3} {
			net.partition(silent)
			took := reads(100)
			assert.LessOrEqual(t, took, readHedgeDelay, "without node %d, 100 reads took %v", silent, took)
		}
	})
}

// With an even number of voters, half of them and the leader are a majority: a read asks them at once.
func TestReadsWithAnEvenNumberOfVoters(t *testing.T) {
	for _, voters := range []int{2, 4} {
		synctest.Test(t, func(t *testing.T) {
			_, all := startReplicas(t, voters, func(c *Config) { c.Tick = time.Second })
			formCluster(t, all)
			time.Sleep(all[0].cfg.Tick)
			var began time.Time
			for i := range 12 {
				if i == 2 { // the first after a tick ask all
					began = time.Now()
				}
				_, err := read(all[0], "key")
				require.NoError(t, err)
			}
			assert.Zero(t, time.Since(began), "10 reads with %d voters", voters)
		})
	}
}

func termOf(t *testing.T, r *Replica) uint64 {
	t.Helper()
	s, err := r.Status(t.Context())
	require.NoError(t, err)
	return s.Term
}
