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
func TestSessionsOutlastLeapsOfTheClock(t *testing.T) {
	env := formed(t, 3)
	id := env.do(kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(time.Second)}).SessionID
	keep := kv.Command{Kind: kv.KindRenewSession, SessionID: id}
	for _, leap := range []time.Duration{2 * time.Hour, -2 * time.Hour, 2 * time.Hour} {
		env.now = env.now.Add(leap)
		r := env.do(keep)
		require.EqualValues(t, 0, r.Refusal, "refusal %d after a leap by %v", r.Refusal, leap)
	}
	for unused := time.Duration(0); unused <= time.Second; unused += 50 * time.Millisecond {
		env.settle()
	}
	r := env.do(keep)
	assert.Equal(t, kv.RefusedExpired, r.Refusal, "refusal %d after its time", r.Refusal)
}

// A new leader counts no time from before its election.
func TestSessionsOutlastAnElection(t *testing.T) {
	env := formed(t, 3)
	id := env.do(kv.Command{Kind: kv.KindOpenSession, SessionTTL: int64(time.Second)}).SessionID
	keep := kv.Command{Kind: kv.KindRenewSession, SessionID: id}
	for range 40 { // 2 seconds
		env.do(keep)
	}
	env.nodes[env.leader()-1].core.Transfer(env.leader()%3+1, func(err error) { assert.NoError(t, err) })
	env.settle()
	assert.Zero(t, env.do(keep).Refusal)
}

// do has the leader apply a command.
func (env *randomCluster) do(command kv.Command) kv.Result {
	env.t.Helper()
	done := make(once, 1)
	p := Write{Command: command, Waiter: done, size: kv.CommandSize(&command)}
	env.nodes[env.leader()-1].core.Enqueue([]Write{p}, env.now)
	env.settle()
	answer := <-done
	require.NoError(env.t, answer.err)
	return answer.result
}
