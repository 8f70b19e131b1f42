package load

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"time"
)

// Sliced is a load in slices, between which nothing is under way. Several targets can thus take
// turns on one machine, each with its clients and connections. An open loop has only one slice, that of Run. It is for
// one goroutine.
type Sliced struct {
	cfg       Config
	ctx       context.Context
	cancel    context.CancelCauseFunc
	senders   []Sender
	workloads []*workload
	rec       *recorder
	pacer     *pacer // nil in a closed loop
	out       *Recording
	interval  *counts              // emptied after each interval
	due       uint64               // operations of an open loop's window
	abandoned [kinds]atomic.Uint64 // operations that were sent and got no response

	// Ended, if not nil, is called after the last answer of each slice, before the slice's records are added up.
	Ended func()
	// Stuck tells that a slice ended without all answers. Further slices would show nothing.
	Stuck bool
}

// NewSliced connects all clients until ctx ends or Close. Config.Warmup, Duration and Interval have no
// effect.
func NewSliced(ctx context.Context, cfg Config, target Target) (*Sliced, error) {
	cfg = cfg.effective()
	open := cfg.openLoop()
	s := &Sliced{cfg: cfg, rec: newRecorder(&cfg, runtime.GOMAXPROCS(0)), interval: newCounts(open)}
	s.out = &Recording{Config: cfg, counts: newCounts(open)}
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
func (s *Sliced) Close() { s.cancel(nil) }

// Run sends operations for skip and then for length, and waits until all are answered. It records
// operations from skip on, by their start or due time, with their whole duration: no slow one is cut
// off. With length 0 it only warms up.
//
// In a closed loop the window is the clients' time for these operations. With the slice itself, the
// rate of slow operations would depend on how many just fit.
//
// Operations without an answer after Config.Drain are given up and counted as Unfinished. Run returns
// the slice's figures, the context's error, or an operation's permanent error, after which the load is closed.
func (s *Sliced) Run(ctx context.Context, skip, length time.Duration) (Interval, error) {
	g := &generator{Sliced: s, slice: true, from: skip, to: skip + length, least: s.pacer == nil && length > 0}
	if err := g.drive(ctx, func() error { return nil }); err != nil {
		return Interval{}, err
	}
	if s.Ended != nil {
		s.Ended()
	}
	s.Stuck = s.Stuck || g.stopped.Load()
	iv := Interval{Offset: s.out.Window(), Length: length, Warmup: length == 0}
	if g.least {
		iv.Length = time.Duration(g.busy.Load()) / time.Duration(len(s.senders))
	}
	s.out.End = s.out.End.Add(iv.Length)
	return s.endInterval(iv), nil
}

// endInterval adds the records since the last interval to the recording, and their counts to iv.
func (s *Sliced) endInterval(iv Interval) Interval {
	c := s.interval
	s.rec.swap(c)
	if iv.Warmup {
		iv.Operations, iv.Errors = c.warm, c.warmErrors
		// The clock and this goroutine differ by microseconds. Operations that already count go
		// into the first interval.
		s.out.counts.warm += c.warm
		c.warm, c.warmErrors = 0, 0
		return iv
	}
	defer c.reset()
	iv.Operations, iv.Errors = c.operations, c.failed()
	if !iv.Drain || iv.Operations+iv.Errors > 0 {
		s.out.addInterval(&iv, c)
	}
	s.out.counts.add(c)
	return iv
}

// Recording returns the result of all slices. Its window is their sum, and its Warmup counts the
// skipped operations.
func (s *Sliced) Recording() *Recording {
	if s.pacer != nil {
		s.out.Unfinished = s.due - min(s.due, s.out.counts.operations+s.out.counts.failed())
	}
	s.out.finish(s.rec)
	s.out.FailedByKind = s.failedByKind()
	return s.out
}

// failedByKind splits the errors and the unfinished operations by kind. An operation that was due but never sent has no
// kind yet, so the read ratio splits those.
func (s *Sliced) failedByKind() [kinds]uint64 {
	failed := s.out.counts.kindErrors
	unsent := s.out.Unfinished
	for k := range kinds {
		abandoned := min(unsent, s.abandoned[k].Load())
		failed[k] += abandoned
		unsent -= abandoned
	}
	unsentGets := uint64(math.Round(s.cfg.ReadRatio * float64(unsent)))
	failed[Get] += unsentGets
	failed[Put] += unsent - unsentGets
	return failed
}
