package transport

import (
	"fmt"
	"time"
)

// Faults describes faults of the link from a node to one peer, in that direction only. The
// zero value has none.
//
// Delay, Jitter and Rate act on the bytes of all connections that the node opens to the
// peer, as a real network does: gRPC's windows fill, and answers are delayed, too. Bytes stay
// in order.
//
// Drop and Partition act on whole raft messages before they are queued, and raft isn't told.
// These are no lost packets: TCP sends those again, and slows down.
type Faults struct {
	// Delay is the travel time of each byte, half of what ping shows. Jitter, at most Delay,
	// changes it by a uniform random amount from -Jitter to +Jitter. Since bytes wait for those
	// before them, it raises the average delay of a busy link, as with TCP.
	Delay, Jitter time.Duration
	// Bandwidth is the link's capacity in bytes per second; 0 is unlimited.
	Bandwidth int64
	// Drop is the probability, 0 to 1, that a message is lost, or that a snapshot fails before
	// it starts.
	Drop float64
	// Partition loses all messages to the peer and stops snapshots. Messages from the peer
	// still arrive.
	Partition bool
	// Seed makes losses repeatable. Each ordered pair of nodes has its own random sequence,
	// which restarts whenever its faults are set.
	Seed uint64
}

// maxLinkDelay bounds Faults.Delay. With more, connections would time out.
const maxLinkDelay = 500 * time.Millisecond

// FaultsError reports an invalid field of Faults, with its value and limit.
type FaultsError struct {
	Field, Value, Problem string
}

func (e *FaultsError) Error() string { return e.Field + " " + e.Value + " " + e.Problem }

// Validate validates f. Errors are *FaultsError.
func (f Faults) Validate() error {
	switch {
	case f.Delay < 0:
		return &FaultsError{"delay", f.Delay.String(), "must not be negative"}
	case f.Jitter < 0:
		return &FaultsError{"jitter", f.Jitter.String(), "must not be negative"}
	case f.Delay > maxLinkDelay:
		return &FaultsError{"delay", f.Delay.String(), fmt.Sprintf("exceeds the maximum %v", maxLinkDelay)}
	case f.Jitter > f.Delay:
		return &FaultsError{"jitter", f.Jitter.String(), fmt.Sprintf("exceeds the delay of %v", f.Delay)}
	case f.Bandwidth < 0:
		return &FaultsError{"rate", fmt.Sprint(f.Bandwidth), "must not be negative"}
	case !(f.Drop >= 0 && f.Drop <= 1): // refuses NaN
		return &FaultsError{"drop", fmt.Sprint(f.Drop), "is not a probability from 0 to 1"}
	}
	return nil
}
