package metric

import (
	"sync/atomic"
	"time"
)

// recentPeriod is how long an event counts as recent. It spans the backoff of a rejected client.
const recentPeriod = 3 * time.Second

// Recent tells whether an event has occurred in the last 3 seconds, which a single reading of a
// counter can't. The zero value is ready to use, and it is safe for concurrent use.
type Recent struct {
	until atomic.Int64 // in Unix nanoseconds
}

// Record records that the event has just occurred.
func (r *Recent) Record() { r.until.Store(time.Now().Add(recentPeriod).UnixNano()) }

// Occurred reports whether the event has occurred recently.
func (r *Recent) Occurred() bool { return time.Now().UnixNano() < r.until.Load() }
