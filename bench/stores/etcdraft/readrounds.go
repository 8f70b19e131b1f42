package etcdraft

import "sync"

// readRounds limits the rounds of ReadIndex that are in flight. All gets that arrive while the limit is
// reached share the next round. The etcd server does that with a limit of 1.
type readRounds struct {
	readIndex func() error
	inFlight  chan struct{} // a semaphore

	mu   sync.Mutex
	next *readRound // the one that has not begun yet, or nil
}

type readRound struct {
	done chan struct{}
	err  error
}

func newReadRounds(limit int, readIndex func() error) *readRounds {
	return &readRounds{readIndex: readIndex, inFlight: make(chan struct{}, limit)}
}

// wait returns the result of a round that begins after the call. An earlier round could miss a write.
func (r *readRounds) wait() error {
	r.mu.Lock()
	if shared := r.next; shared != nil {
		r.mu.Unlock()
		<-shared.done
		return shared.err
	}
	round := &readRound{done: make(chan struct{})}
	r.next = round
	r.mu.Unlock()

	r.inFlight <- struct{}{}
	r.mu.Lock()
	r.next = nil
	r.mu.Unlock()

	round.err = r.readIndex()
	<-r.inFlight
	close(round.done)
	return round.err
}
