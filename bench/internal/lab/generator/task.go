package generator

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/process"
	"raftlab/transport/auth"
)

// Kind selects what a task does.
type Kind string

const (
	// Measure runs a measured load with load.Run.
	Measure Kind = "measure"
	// WarmUp runs an unmeasured load with load.WarmUp.
	WarmUp Kind = "warm-up"
	// Preload writes the keys with load.WriteKeys.
	Preload Kind = "preload"
	// Delete deletes the keys with load.WriteKeys.
	Delete Kind = "delete"
	// ReadBack reads keys with load.ReadBack.
	ReadBack Kind = "read-back"
	// Describe returns the Environment of a remote load generator. Task.Run does not support it.
	Describe Kind = "describe"
	// endWindow relays load.Hooks.EndWindow to the task that a remote load generator is running.
	endWindow Kind = "end-window"
)

// Task is a unit of work for a load generator. It is sent to a remote one as JSON.
type Task struct {
	// Hooks are those of Measure. Preload and Delete count their keys in Completed, and call OnInterval
	// about once per second with the number of keys finished since the previous call. Only OnInterval
	// and EndWindow work with a remote load generator.
	load.Hooks `json:"-"`

	// Kind selects what the task does.
	Kind Kind
	// Options describes how to connect to the target.
	Options driver.Options
	// Load describes the clients, keys and values. Preload, Delete and ReadBack use only its Config.
	Load load.Plan
	// Bulk paces Preload, Delete and ReadBack. Leave its Completed nil; see Hooks.
	Bulk load.Bulk

	// TimeLimit is the time after which WarmUp and ReadBack start no further operations.
	TimeLimit time.Duration
	// Operations is the number of operations after which WarmUp ends.
	Operations uint64
	// Keys holds the indexes of the keys that ReadBack reads.
	Keys []int
	// MinKeys is the number of keys that ReadBack reads regardless of TimeLimit.
	MinKeys int
	// Since is the origin of the times in ReadBack's readings. A remote load generator uses the
	// start of its most recent measurement window instead.
	Since time.Time `json:"-"`

	// Build identifies the program that sent the task. Client.Run sets it.
	Build process.Build
	// Certificate is a serializable copy of Options.Certificate. Client.Run sets it.
	Certificate *auth.Bundle
}

// Result is the result of a task. Which fields are set depends on the task's Kind.
type Result struct {
	// Load is the result of Measure.
	Load *load.Measurement
	// Readings is the result of ReadBack.
	Readings []load.Reading
	// Environment is the result of Describe.
	Environment results.Environment
}

// Run executes the task against tgt in this process. The result is never nil; if there is an
// error, it may be partial.
func (t *Task) Run(ctx context.Context, tgt load.Target) (*Result, error) {
	var result Result
	if t.Kind == Preload {
		tgt = driver.ForPreload(tgt, t.Load.Keys)
	}

	var err error
	switch t.Kind {
	case Measure:
		result.Load, err = load.Run(ctx, t.Load, tgt, t.Hooks)
	case WarmUp:
		err = load.WarmUp(ctx, t.Load, tgt, t.Operations, t.TimeLimit)
	case Preload:
		bulk, stop := t.reportProgress()
		defer stop()
		if err = load.WriteKeys(ctx, t.Load.Config, bulk, tgt, load.Put); err != nil {
			err = fmt.Errorf("preload: %w", err)
		}
	case Delete:
		bulk, stop := t.reportProgress()
		defer stop()
		err = load.WriteKeys(ctx, t.Load.Config, bulk, tgt, load.Delete)
	case ReadBack:
		result.Readings, err = load.ReadBack(ctx, t.Load.Config, t.Bulk, tgt, t.Keys, t.MinKeys, t.TimeLimit, t.Since)
	default:
		err = fmt.Errorf("task %q is not one of %s, %s, %s, %s", t.Kind, Measure, Preload, Delete, ReadBack)
	}
	return &result, err
}

// reportProgress starts a goroutine that reports the number of finished keys to OnInterval once
// per second. It returns the task's Bulk with the counter attached. OnInterval is not
// called after stop has returned.
func (t *Task) reportProgress() (bulk load.Bulk, stop func()) {
	bulk = t.Bulk
	bulk.Completed = t.Completed
	if t.OnInterval == nil {
		return bulk, func() {}
	}
	if bulk.Completed == nil {
		bulk.Completed = new(atomic.Int64)
	}

	stopped := make(chan struct{})
	var reporter sync.WaitGroup
	reporter.Go(func() {
		ticker := time.NewTicker(time.Second)
		defer ticker.Stop()
		start := time.Now()
		var offset time.Duration
		var reported int64
		for {
			select {
			case <-stopped:
				return
			case <-ticker.C:
			}
			elapsed := time.Since(start)
			completed := bulk.Completed.Load()
			t.OnInterval(load.Interval{Offset: offset, Length: elapsed - offset, Operations: uint64(completed - reported)})
			offset = elapsed
			reported = completed
		}
	})
	return bulk, func() {
		close(stopped)
		reporter.Wait()
	}
}
