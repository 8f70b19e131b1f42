package replica

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv"
)

// Sessions age with the leader's ticks and not with its clock, which may jump. A process may also
// be suspended for hours.
func TestSessionsSurviveClockJumps(t *testing.T) {
	env := formedCluster(t, 3)
	id := env.execute(kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(time.Second)}).SessionID
	renew := kv.Command{Kind: kv.KindRenewSession, SessionID: id}
	for _, jump := range []time.Duration{2 * time.Hour, -2 * time.Hour, 2 * time.Hour} {
		env.now = env.now.Add(jump)
		r := env.execute(renew)
		require.Zero(t, r.Rejection, "renewal after a clock jump of %v", jump)
	}
	for idle := time.Duration(0); idle <= time.Second; idle += 50 * time.Millisecond {
		env.settle()
	}
	r := env.execute(renew)
	assert.Equal(t, kv.RejectedSessionExpired, r.Rejection, "renewal after the TTL")
}

// A new leader does not count the time before its election against a session.
func TestSessionsSurviveLeaderChange(t *testing.T) {
	env := formedCluster(t, 3)
	id := env.execute(kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(time.Second)}).SessionID
	renew := kv.Command{Kind: kv.KindRenewSession, SessionID: id}
	for range 40 { // 2 seconds
		env.execute(renew)
	}
	env.nodes[env.leader()-1].core.TransferLeadership(env.leader()%3+1, 1, func(err error) { assert.NoError(t, err) })
	env.settle()
	assert.Zero(t, env.execute(renew).Rejection)
}

// execute submits a command to the leader and returns its result.
func (env *testCluster) execute(command kv.Command) kv.Result {
	env.t.Helper()
	done := make(chanWaiter, 1)
	write := Write{Command: command, Waiter: done, size: kv.CommandSize(&command)}
	env.nodes[env.leader()-1].core.Enqueue([]Write{write}, env.now)
	env.settle()
	response := <-done
	require.NoError(env.t, response.err)
	return response.result
}
