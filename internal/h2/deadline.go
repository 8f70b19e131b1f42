package h2

import (
	"context"
	"slices"
	"time"

	"golang.org/x/net/http2"
	"google.golang.org/grpc/status"
)

// Nearly every call has a deadline, and nearly none reaches it. So a connection has a single timer, which is set for
// the earliest deadline and is not stopped when that call ends. Under steady load it fires once per timeout.

// expiryInterval is the shortest time between two searches for expired calls.
const expiryInterval = time.Millisecond

var errDeadline = status.FromContextError(context.DeadlineExceeded).Err()

// earlier returns the earlier of two deadlines. The zero time stands for none.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// scheduleExpiry makes sure that expire runs at a deadline, if there is one. It runs with mu locked.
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

// expire ends the calls that are past their deadline.
func (c *serverConn) expire() {
	c.mu.Lock()
	defer c.mu.Unlock()
	var next time.Time
	now := time.Now()
	for _, x := range c.calls {
		if x.expired(now) {
			c.timeOut(x)
		} else {
			next = earlier(next, x.deadline)
		}
	}
	c.nextExpiry = time.Time{}
	c.scheduleExpiry(next)
}

// timeOut ends a call that is past its deadline. It runs with mu locked.
func (c *serverConn) timeOut(x *Call) {
	if x.response.unsent() > 0 { // a status can't follow a part of a message
		c.out = appendUint32Frame(c.out, http2.FrameRSTStream, x.response.id, uint32(http2.ErrCodeCancel))
		c.abort(x)
	} else {
		c.respondWithError(x, errDeadline)
	}
	c.flushAsync()
}

// updateReadDeadline makes the next read end at the earliest deadline of the calls that wait for their message. These belong
// to the reading goroutine, so the timer can't end them.
func (c *serverConn) updateReadDeadline() {
	var next time.Time
	for _, x := range c.waiting {
		next = earlier(next, x.deadline)
	}
	if !next.Equal(c.readDeadline) {
		c.readDeadline = next
		_ = c.SetReadDeadline(next) // if it fails, so does the read
	}
}

// expireWaiting ends the calls whose message has not arrived by their deadline.
func (c *serverConn) expireWaiting() {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	c.waiting = slices.DeleteFunc(c.waiting, func(x *Call) bool {
		if !x.expired(now) {
			return false
		}
		c.resetStream(x.response.id, http2.ErrCodeCancel) // as grpc-go does
		x.release()
		return true
	})
}
