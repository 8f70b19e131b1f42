package h2

import (
	"context"
	"slices"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/status"
)

// Nearly every call has a deadline, and nearly none reaches it. So a connection has a single timer,
// which is set for the earliest deadline and is not stopped when that call ends. Under steady load
// it fires once per timeout.

// expiryInterval is the minimum time between two scans for expired calls.
const expiryInterval = time.Millisecond

var errDeadline = status.FromContextError(context.DeadlineExceeded).Err()

// earlier returns the earlier of two deadlines. The zero time means no deadline.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// scheduleExpiry arranges for expire to run no later than deadline, unless deadline is zero. It
// requires c.mu.
func (c *serverConn) scheduleExpiry(deadline time.Time) {
	next := earlier(c.nextExpiry, deadline)
	if next.Equal(c.nextExpiry) || c.err != nil {
		return
	}
	c.nextExpiry = next
	wait := max(time.Until(next), expiryInterval)
	if c.expiryTimer == nil {
		c.expiryTimer = time.AfterFunc(wait, c.expire)
	} else {
		c.expiryTimer.Reset(wait)
	}
}

// expire fails the calls that are past their deadline.
func (c *serverConn) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var next time.Time
	now := time.Now()
	for _, call := range c.calls {
		if call.expired(now) {
			c.timeOut(call)
		} else {
			next = earlier(next, call.deadline)
		}
	}
	c.nextExpiry = time.Time{}
	c.scheduleExpiry(next)
}

// timeOut fails a call that is past its deadline. It requires c.mu.
func (c *serverConn) timeOut(call *Call) {
	if call.response.unsent() > 0 { // trailers can't follow a partly sent message
		c.out = appendUint32Frame(c.out, http2.FrameRSTStream, call.response.id, uint32(http2.ErrCodeCancel))
		c.abort(call)
	} else {
		c.respondWithError(call, errDeadline)
	}
	c.flushAsync()
}

// updateReadDeadline sets the read deadline to the earliest deadline of the calls that are still
// waiting for their request message. These calls belong to the reading goroutine, so the timer
// can't expire them.
func (c *serverConn) updateReadDeadline() {
	var next time.Time
	for _, call := range c.waiting {
		next = earlier(next, call.deadline)
	}
	if !next.Equal(c.readDeadline) {
		c.readDeadline = next
		_ = c.SetReadDeadline(next) // if it fails, so does the read
	}
}

// expireWaiting resets the streams whose request message has not arrived by their deadline.
func (c *serverConn) expireWaiting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.waiting = slices.DeleteFunc(c.waiting, func(call *Call) bool {
		if !call.expired(now) {
			return false
		}
		c.resetStream(call.response.id, http2.ErrCodeCancel) // as grpc-go does
		call.release()
		return true
	})
}
