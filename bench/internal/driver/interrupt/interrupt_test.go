package interrupt

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

type fakeConn struct{ closed atomic.Bool }

func (c *fakeConn) Close() error {
	c.closed.Store(true)
	return nil
}

// Only the context of the call in flight closes the connection.
func TestGuard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		conn := new(fakeConn)
		g := NewGuard(conn)
		call := func(ctx context.Context, during func()) (interrupted bool) {
			require.NoError(t, g.Begin(ctx))
			during()
			synctest.Wait()
			return g.End(ctx)
		}

		idle, cancelIdle := context.WithCancel(t.Context())
		require.False(t, call(idle, func() {}))
		cancelIdle()
		synctest.Wait()
		require.ErrorIs(t, g.Begin(idle), context.Canceled)

		earlier, cancelEarlier := context.WithCancel(t.Context())
		current, cancelCurrent := context.WithCancel(t.Context())
		require.False(t, call(earlier, func() {}))
		require.False(t, call(current, cancelEarlier))
		require.False(t, conn.closed.Load())

		assert.True(t, call(current, cancelCurrent))
		assert.True(t, conn.closed.Load())
	})
}

func TestRepeatedCallsDoNotAllocate(t *testing.T) {
	g := NewGuard(new(fakeConn))
	ctx := t.Context()
	assert.Zero(t, testing.AllocsPerRun(100, func() {
		_ = g.Begin(ctx) // the context is not done
		g.End(ctx)
	}))
}
