package client

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

// A stream is in use while a call waits for its answer. It is also in use while a caller lets
// others join its message.
func TestStreamInUseIsNotIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &stream{client: &Client{streamIdleTimeout: time.Second}, slot: new(atomic.Pointer[stream]), inFlight: map[uint64]*batch{1: {}}}
		s.ctx, s.cancel = context.WithCancel(t.Context())
		go s.sendLoop()
		ended := func() bool {
			time.Sleep(3 * s.client.streamIdleTimeout)
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.closed
		}
		assert.False(t, ended(), "ended before the answer")
		s.mu.Lock()
		clear(s.inFlight)
		s.sending = true
		s.mu.Unlock()
		assert.False(t, ended(), "ended while a caller yields")
		s.mu.Lock()
		s.sending = false
		s.mu.Unlock()
		assert.True(t, ended(), "not ended without calls")
	})
}
