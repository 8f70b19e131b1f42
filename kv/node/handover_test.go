package node

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/host"
	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
	"raftlab/internal/timer"
)

// setLeaderLinks replaces the links from node 1 to the given nodes.
func (c *virtualCluster) setLeaderLinks(link simnet.Link, to ...uint64) {
	for _, id := range to {
		c.SetLinks(link, simnet.Route{From: hostOf(1), To: hostOf(id)})
	}
}

func TestLeaderLosesLargePackets(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		lastError = `its log entries don't.* Last error, for node [23]: \w`
		gaveUp    = "^gave up .*" + lastError
	)
	for name, tt := range map[string]struct {
		settings     []string
		lostTo       []uint64
		thirdIsDown  bool
		wantWrite    bool
		wantHandover bool
		wantProblem  string
	}{
		"to both followers": {lostTo: []uint64{2, 3}, wantWrite: true, wantHandover: true, wantProblem: gaveUp},
		"in unary RPCs": {
			settings: []string{"peer-transport", "unary"},
			lostTo:   []uint64{2, 3}, wantWrite: true, wantHandover: true, wantProblem: gaveUp,
		},
		"to one follower":     {lostTo: []uint64{3}, wantWrite: true, wantProblem: "^$"},
		"without a successor": {lostTo: []uint64{2}, thirdIsDown: true, wantProblem: "^holds up writes.*" + lastError},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3, tt.settings...)
				if tt.thirdIsDown {
					c.Disconnect(hostOf(3), false)
				}
				c.setLeaderLinks(simnet.Link{MTU: 1400}, tt.lostTo...)

				cl := c.newClient(t, 2, true)
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				written := false
				for !written && timer.Sleep(ctx, 100*time.Millisecond) == nil {
					written = errorOf(cl.Put(ctx, []byte("key"), make([]byte, 2000))) == nil
				}
				<-ctx.Done()

				assert.Equal(t, tt.wantWrite, written, "whether a write succeeded")
				assert.Equal(t, tt.wantHandover, c.members[1].Leader() != 1, "whether the leader changed")
				status, err := c.members[0].status(t.Context())
				require.NoError(t, err)
				assert.Regexp(t, tt.wantProblem, status.GetProblem())
			})
		})
	}
}

// Node 2 is distant, and has the most disk space. All logs are equally long.
func TestLeaderChoosesTheNearSuccessor(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, giveUp := range map[string]func(*testing.T, *virtualCluster){
		"graceful stop": func(t *testing.T, c *virtualCluster) { require.NoError(t, c.members[0].Stop(t.Context())) },
		"full disk":     func(_ *testing.T, c *virtualCluster) { c.disks[1].SetCapacity(12 << 20) },
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3, "storage", StorageWAL)
				c.disks[2].SetCapacity(8 << 30)
				c.disks[3].SetCapacity(4 << 30)
				c.setLeaderLinks(simnet.Link{Delay: 30 * time.Millisecond}, 2)
				cl := c.newClient(t, 1, true)
				for range 2 {
					require.NoError(t, clientPut(t.Context(), cl))
					time.Sleep(voterPollInterval)
				}

				giveUp(t, c)
				c.untilNewLeader(t)
				assert.EqualValues(t, 3, c.members[2].Leader())
			})
		})
	}
}

// Nothing is committed for a long time, and the connections have failed once, but the value moves.
func TestLeaderStaysWhileLargeValueIsMoving(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, chunking := range []string{"none", "fragment", "paced"} {
		t.Run(chunking, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				c := startVirtualCluster(t, 3, "chunking", chunking)
				require.NoError(t, c.members[0].links.SetFaults(nil, host.Faults{Bandwidth: 100_000}))
				for _, id := range []uint64{2, 3} {
					c.Reset(simnet.Route{From: hostOf(1), To: hostOf(id)})
				}
				time.Sleep(time.Second)

				start := time.Now()
				require.NoError(t, errorOf(c.newClient(t, 1, true).Put(t.Context(), []byte("key"), make([]byte, 1<<20))))
				assert.Greater(t, time.Since(start), 10*time.Second)
				assert.EqualValues(t, 1, c.members[1].Leader())
			})
		})
	}
}
