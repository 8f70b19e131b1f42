package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv"
)

// Sessions last as long as leaders work, whatever their clocks show: a clock may leap, and a
// process may be stopped for hours.
func TestSessionsSurviveClockJumps(t *testing.T) {
	env := formedCluster(t, 3)
	id := env.execute(kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(time.Second)}).SessionID
	keep := kv.Command{Kind: kv.KindRenewSession, SessionID: id}
	for _, leap := range []time.Duration{2 * time.Hour, -2 * time.Hour, 2 * time.Hour} {
		env.now = env.now.Add(leap)
		r := env.execute(keep)
		require.EqualValues(t, 0, r.Rejection, "refusal %d after a leap by %v", r.Rejection, leap)
	}
	for unused := time.Duration(0); unused <= time.Second; unused += 50 * time.Millisecond {
		env.settle()
	}
	r := env.execute(keep)
	assert.Equal(t, kv.RejectedSessionExpired, r.Rejection, "refusal %d after its time", r.Rejection)
}

// A new leader counts no time from before its election.
func TestSessionsSurviveLeaderChange(t *testing.T) {
	env := formedCluster(t, 3)
	id := env.execute(kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(time.Second)}).SessionID
	keep := kv.Command{Kind: kv.KindRenewSession, SessionID: id}
	for range 40 { // 2 seconds
		env.execute(keep)
	}
	env.nodes[env.leader()-1].core.TransferLeadership(env.leader()%3+1, func(err error) { assert.NoError(t, err) })
	env.settle()
	assert.Zero(t, env.execute(keep).Rejection)
}

// execute has the leader apply a command.
func (env *testCluster) execute(command kv.Command) kv.Result {
	env.t.Helper()
	done := make(chanWaiter, 1)
	p := Write{Command: command, Waiter: done, size: kv.CommandSize(&command)}
	env.nodes[env.leader()-1].core.Enqueue([]Write{p}, env.now)
	env.settle()
	response := <-done
	require.NoError(env.t, response.err)
	return response.result
}
