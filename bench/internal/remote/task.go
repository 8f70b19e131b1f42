package remote

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/target"
	"raftlab/internal/process"
	"raftlab/transport/auth"
)

// Generator runs tasks, one at a time.
type Generator interface {
	Run(ctx context.Context, t *Task) (*Result, error)
}

// Kind is the kind of a task.
type Kind string

// Kinds of tasks.
const (
	Measure   Kind = "measure"   // load.Run
	Preload   Kind = "preload"   // load.WriteKeys, of puts
	Delete    Kind = "delete"    // driver.DeleteKeys
	ReadBack  Kind = "read-back" // load.ReadBack
	ReadSpace Kind = "space"     // driver.ReadSpace
	Describe  Kind = "describe"  // Environment, of generators in other processes
)

// Task is work on a target.
type Task struct {
	Kind    Kind
	Target  string
	Options driver.Options
	Load    load.Config

	TimeLimit time.Duration // of Preload and ReadBack
	// Of ReadBack: see load.ReadBack.
	Keys    []int
	MinKeys int
	Since   time.Time `json:"-"`

	// MaxPuts, if not nil, limits the puts of Measure and Preload, whether they succeed or not. The task ends instead of
	// sending one more.
	MaxPuts *int64

	// Of Measure: see load.Run. Preload and Delete report the keys that they have finished, about once a second.
	OnInterval func(load.Interval) `json:"-"`

	Build       process.Build // of the process that wants it done
	Certificate *auth.Bundle  // that of Options, for a generator in another process
}

// Result is that of a task, by its kind.
type Result struct {
	Recording   *load.Recording
	Readings    []load.Reading
	KeysWritten int // keys
	// Puts is nil unless the task has MaxPuts. It comes with errors too, unless a remote generator was lost.
	Puts *PutStats
	// Space is nil if the store doesn't report it; SpaceError then says why.
	Space      *target.Space
	SpaceError string
	// Environment is that of the generator, if it is another process.
	Environment results.Environment
}

// RaiseGOMAXPROCS gives the generator of an open loop more of Go's processors than cores. Idle ones look
// after timers: else a due client waits for the work of others, though the kernel would run both.
// It leaves a GOMAXPROCS that the user has set.
func RaiseGOMAXPROCS(rate float64) (restore func()) {
	const enough = 6
	if rate == 0 || runtime.GOMAXPROCS(0) >= enough || os.Getenv("GOMAXPROCS") != "" {
		return func() {}
	}
	return process.SetGOMAXPROCS(enough)
}

// Run runs the task in this process. An error may come with a partial result.
func (t *Task) Run(ctx context.Context, on load.Target) (*Result, error) {
	var r Result
	var err error
	if t.Kind == Preload {
		on = driver.ForPreload(on, t.Load.Keys)
	}
	if t.MaxPuts != nil {
		limited := &putLimiter{Target: on, limit: *t.MaxPuts}
		on = limited
		defer func() { r.Puts = limited.stats() }()
	}
	switch t.Kind {
	case Measure:
		r.Recording, err = load.Run(ctx, t.Load, on, t.OnInterval)
	case Preload:
		cfg, stop := t.reportProgress()
		defer stop()
		if r.KeysWritten, err = load.WriteKeys(ctx, cfg, on, load.Put, t.TimeLimit); err != nil {
			err = fmt.Errorf("preload: %w", err)
		}
	case Delete:
		cfg, stop := t.reportProgress()
		defer stop()
		err = driver.DeleteKeys(ctx, cfg, on)
	case ReadSpace:
		if _, err = on.Open(ctx, 0); err != nil {
			break
		}
		if space, problem := driver.ReadSpace(ctx, on); problem != nil {
			r.SpaceError = problem.Error()
		} else {
			r.Space = &space
		}
	case ReadBack:
		r.Readings, err = load.ReadBack(ctx, t.Load, on, t.Keys, t.MinKeys, t.TimeLimit, t.Since)
	default:
		err = fmt.Errorf("task %q is not one of %s, %s, %s, %s, %s", t.Kind, Measure, Preload, Delete, ReadBack, ReadSpace)
	}
	return &r, err
}

// reportProgress returns the task's load with a counter of finished keys, which it passes to OnInterval once a second.
// After stop has returned, there are no more calls.
func (t *Task) reportProgress() (cfg load.Config, stop func()) {
	cfg = t.Load
	if t.OnInterval == nil {
		return cfg, func() {}
	}
	cfg.Completed = new(atomic.Int64)
	stopped := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		begin := time.Now()
		var offset time.Duration
		var reported int64
		for {
			select {
			case <-stopped:
				return
			case <-ticker.C:
			}
			elapsed := time.Since(begin)
			completed := cfg.Completed.Load()
			t.OnInterval(load.Interval{Offset: offset, Length: elapsed - offset, Operations: uint64(completed - reported)})
			offset = elapsed
			reported = completed
		}
	})
	return cfg, func() {
		close(stopped)
		reporter.Wait()
	}
}

// PutStats counts the puts of a task with MaxPuts.
type PutStats struct {
	Sent         int64 // without those that the store rejected with a permanent error
	Acknowledged bool  // at least one
	LimitReached bool  // MaxPuts ended the task
}

var errPutLimit = load.Permanent(errors.New("the task has reached its limit of puts"))

// putLimiter passes a limited number of puts on to a target.
type putLimiter struct {
	load.Target

	limit               int64
	attempted, rejected atomic.Int64
	acknowledged        atomic.Bool
}

func (l *putLimiter) Open(ctx context.Context, client int) (load.Sender, error) {
	send, err := l.Target.Open(ctx, client)
	return func(ctx context.Context, op *load.Op) load.Result {
		if op.Kind != load.Put {
			return send(ctx, op)
		}
		if l.attempted.Add(1) > l.limit {
			return load.Result{Err: errPutLimit}
		}
		r := send(ctx, op)
		if r.Err == nil {
			l.acknowledged.Store(true)
		} else if load.IsPermanent(r.Err) {
			l.rejected.Add(1)
		}
		return r
	}, err
}

func (l *putLimiter) stats() *PutStats {
	begun := l.attempted.Load()
	return &PutStats{
		Sent:         min(begun, l.limit) - l.rejected.Load(),
		Acknowledged: l.acknowledged.Load(),
		LimitReached: begun > l.limit,
	}
}
