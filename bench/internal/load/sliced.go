package load

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"time"
)

// Session is a load in slices, between which nothing is under way. Several targets can thus take
// turns on one machine, each with its clients and connections. An open loop has only one slice, that of Run. It is for
// one goroutine.
type Session struct {
	cfg       Config
	ctx       context.Context
	cancel    context.CancelCauseFunc
	senders   []Sender
	workloads []*workload
	recorder  *recorder
	pacer     *pacer // nil in a closed loop
	recording *Recording
	interval  *counts                 // emptied after each interval
	due       uint64                  // operations of an open loop's window
	abandoned [numKinds]atomic.Uint64 // operations that were sent and got no response

	// OnSliceEnd, if not nil, is called after the last answer of each slice, before the slice's records are added up.
	OnSliceEnd func()
	// Stalled tells that a slice ended without all answers. Further slices would show nothing.
	Stalled bool
}

// NewSession connects all clients until ctx ends or Close. Config.Warmup, Duration and Interval have no
// effect.
func NewSession(ctx context.Context, cfg Config, target Target) (*Session, error) {
	cfg = cfg.withDefaults()
	open := cfg.isOpenLoop()
	s := &Session{cfg: cfg, recorder: newRecorder(&cfg, runtime.GOMAXPROCS(0)), interval: newCounts(open)}
	s.recording = &Recording{Config: cfg, counts: newCounts(open)}
	if open {
		s.pacer = newPacer(&cfg)
	}
	for client := range cfg.Clients {
		s.workloads = append(s.workloads, newWorkload(&cfg, client))
	}
	s.ctx, s.cancel = context.WithCancelCause(ctx)
	var err error
	if s.senders, err = connect(s.ctx, target, cfg.Clients); err != nil {
		s.cancel(nil)
		return nil, err
	}
	return s, nil
}

// Close disconnects the clients.
func (s *Session) Close() { s.cancel(nil) }

// RunSlice sends operations for skip and then for length, and waits until all are answered. It records
// operations from skip on, by their start or due time, with their whole duration: no slow one is cut
// off. With length 0 it only warms up.
//
// In a closed loop the window is the clients' time for these operations. With the slice itself, the
// rate of slow operations would depend on how many just fit.
//
// Operations without an answer after Config.DrainTimeout are given up and counted as Unfinished. Run returns
// the slice's figures, the context's error, or an operation's permanent error, after which the load is closed.
func (s *Session) RunSlice(ctx context.Context, skip, length time.Duration) (Interval, error) {
	g := &driver{Session: s, slice: true, from: skip, to: skip + length, least: s.pacer == nil && length > 0}
	if err := g.drive(ctx, func() error { return nil }); err != nil {
		return Interval{}, err
	}
	if s.OnSliceEnd != nil {
		s.OnSliceEnd()
	}
	s.Stalled = s.Stalled || g.stopped.Load()
	iv := Interval{Offset: s.recording.Window(), Length: length, Warmup: length == 0}
	if g.least {
		iv.Length = time.Duration(g.busy.Load()) / time.Duration(len(s.senders))
	}
	s.recording.End = s.recording.End.Add(iv.Length)
	return s.endInterval(iv), nil
}

// endInterval adds the records since the last interval to the recording, and their counts to iv.
func (s *Session) endInterval(iv Interval) Interval {
	c := s.interval
	s.recorder.swap(c)
	if iv.Warmup {
		iv.Operations, iv.Errors = c.warmupOperations, c.warmupErrors
		// The clock and this goroutine differ by microseconds. Operations that already count go
		// into the first interval.
		s.recording.counts.warmupOperations += c.warmupOperations
		c.warmupOperations, c.warmupErrors = 0, 0
		return iv
	}
	defer c.reset()
	iv.Operations, iv.Errors = c.operations, c.totalErrors()
	if !iv.Drain || iv.Operations+iv.Errors > 0 {
		s.recording.addInterval(&iv, c)
	}
	s.recording.counts.add(c)
	return iv
}

// Recording returns the result of all slices. Its window is their sum, and its Warmup counts the
// skipped operations.
func (s *Session) Recording() *Recording {
	if s.pacer != nil {
		s.recording.Unfinished = s.due - min(s.due, s.recording.counts.operations+s.recording.counts.totalErrors())
	}
	s.recording.finish(s.recorder)
	s.recording.FailedByKind = s.failedByKind()
	return s.recording
}

// failedByKind splits the errors and the unfinished operations by kind. An operation that was due but never sent has no
// kind yet, so the read ratio splits those.
func (s *Session) failedByKind() [numKinds]uint64 {
	failed := s.recording.counts.errorsByKind
	unsent := s.recording.Unfinished
	for k := range numKinds {
		abandoned := min(unsent, s.abandoned[k].Load())
		failed[k] += abandoned
		unsent -= abandoned
	}
	unsentGets := uint64(math.Round(s.cfg.ReadRatio * float64(unsent)))
	failed[Get] += unsentGets
	failed[Put] += unsent - unsentGets
	return failed
}
