package hashicorp

import (
	"math"
	"sync"
	"time"
)

// maxVerifications is the capacity of the library's channel for VerifyLeader.
const maxVerifications = 64

// Before a call, a verifier lingers for gets that can share it. That time grows with each call in flight.
// The calls thus last for half a second, and a get waits about a fifth as long as the oldest of them has.
const (
	minLinger    = 100 * time.Nanosecond
	lingerGrowth = 1.25
)

// verifier keeps at most maxVerifications calls of VerifyLeader in flight, which only a virtual clock
// requires. With more, verifyFuture.vote holds a mutex until the leader's fsync ends, and that clock stops
// while a goroutine waits for a mutex.
type verifier struct {
	verifyLeader func() error
	inFlight     chan struct{} // a semaphore

	mu   sync.Mutex
	next *verification // the call that has not begun yet, or nil
}

type verification struct {
	done chan struct{}
	err  error
}

func newVerifier(verifyLeader func() error) *verifier {
	return &verifier{verifyLeader: verifyLeader, inFlight: make(chan struct{}, maxVerifications)}
}

// verify returns the result of a call of verifyLeader that begins after verify does.
func (v *verifier) verify() error {
	v.mu.Lock()
	if shared := v.next; shared != nil {
		v.mu.Unlock()
		<-shared.done
		return shared.err
	}
	call := &verification{done: make(chan struct{})}
	v.next = call
	v.mu.Unlock()

	time.Sleep(time.Duration(float64(minLinger) * math.Pow(lingerGrowth, float64(len(v.inFlight)))))
	v.inFlight <- struct{}{}
	v.mu.Lock()
	v.next = nil
	v.mu.Unlock()

	call.err = v.verifyLeader()
	<-v.inFlight
	close(call.done)
	return call.err
}
