package fault

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"
)

// errNotYet is returned by a task that cannot run in the cluster's current state, for example without
// a leader. Such a task has changed nothing, and is tried again after pollInterval.
var errNotYet = errors.New("not possible yet")

// task is one part of a step. All tasks run on one goroutine, in the order of their times, so
// a task must never wait for the cluster: that would delay the faults of other steps. It returns
// errNotYet instead, or leaves the waiting to [Injector.inBackground].
type task struct {
	step  *step
	phase phase
	at    time.Time
	run   func(context.Context) error
}

// phase is the part of its step that a task executes. It orders tasks with the same time.
type phase int

const (
	phaseEnd      phase = iota // undoes a fault; it runs at once if the window has ended
	phaseContinue              // follows an operation in the background; likewise
	phaseStart                 // is skipped if the window has ended or a step has failed
)

// schedule adds a task to the queue, behind those with the same time and phase.
func (inj *Injector) schedule(t task) {
	i := slices.IndexFunc(inj.queue, func(other task) bool {
		return other.at.After(t.at) || other.at.Equal(t.at) && other.phase > t.phase
	})
	if i < 0 {
		i = len(inj.queue)
	}
	inj.queue = slices.Insert(inj.queue, i, t)
}

// inBackground calls operation on a goroutine of its own. If it succeeds, next runs as a task.
func (inj *Injector) inBackground(s *step, operation func() error, next func(context.Context) error) {
	inj.operations++
	go func() {
		if err := operation(); err != nil {
			next = func(context.Context) error { return err }
		}
		inj.finished <- task{step: s, phase: phaseContinue, at: time.Now(), run: next}
	}()
}

// run executes tasks until none is left.
func (inj *Injector) run() {
	defer close(inj.done)
	for len(inj.queue) > 0 || inj.operations > 0 {
		var due <-chan time.Time
		var windowEnded <-chan struct{}
		if len(inj.queue) > 0 {
			due = time.After(time.Until(inj.queue[0].at))
			windowEnded = inj.window.Done()
		}
		select {
		case t := <-inj.finished:
			inj.operations--
			inj.schedule(t)
			continue
		case <-due:
		case <-windowEnded:
		}
		t := inj.queue[0]
		inj.queue = inj.queue[1:]
		inj.execute(t)
	}
	inj.pollers.Wait()
}

// execute runs a task that is due, and schedules what follows from it.
func (inj *Injector) execute(t task) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(inj.window), taskTimeout)
	defer cancel()
	var err error
	switch {
	case t.phase == phaseStart && inj.window.Err() != nil:
		err = errMissed
	case t.phase != phaseStart || inj.err == nil:
		err = t.run(ctx)
	}

	s := t.step
	switch {
	case errors.Is(err, errNotYet):
		t.at = t.at.Add(max(0, time.Since(t.at)) + pollInterval)
		inj.schedule(t)
		return
	case errors.Is(err, errMissed):
		inj.missed = append(inj.missed, fmt.Sprintf("%q", s))
	case err != nil:
		inj.err = errors.Join(inj.err, fmt.Errorf("event %q: %w", s, err))
	}

	if t.phase == phaseStart && s.isActive && s.Duration > 0 { // even a failed start may have had an effect
		end := func(ctx context.Context) error { return inj.endFault(ctx, s) }
		inj.schedule(task{step: s, phase: phaseEnd, at: s.started.Add(s.Duration), run: end})
	}
}

// errMissed is returned for a step that the end of the window has prevented or interrupted.
var errMissed = errors.New("the window has ended")

// unlessAbandoned returns errMissed in place of an error that the end of the recovery may have caused.
func (inj *Injector) unlessAbandoned(err error) error {
	if err != nil && inj.recovery.Err() != nil {
		return errMissed
	}
	return err
}
