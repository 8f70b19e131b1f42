package generator

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"time"

	"raftlab/bench/load"
	"raftlab/bench/results"
	"raftlab/bench/target"
	"raftlab/kv/process"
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
	Measure  Kind = "measure"   // load.Run
	Preload  Kind = "preload"   // load.Write, of puts
	Delete   Kind = "delete"    // target.Delete
	ReadBack Kind = "read-back" // load.ReadBack
	Describe Kind = "describe"  // Environment, of generators in other processes
)

// Task is work on a target.
type Task struct {
	Kind    Kind
	Target  string
	Options target.Options
	Load    load.Config

	Limit time.Duration // of Preload and ReadBack
	// Of ReadBack: see load.ReadBack.
	Keys  []int
	Must  int
	Since time.Time `json:"-"`

	// Of Run: see load.Run.
	OnInterval func(load.Interval) `json:"-"`

	Build       process.Build // of the process that wants it done
	Certificate *auth.Copy    // that of Options, for a generator in another process
}

// Result is that of a task, by its kind.
type Result struct {
	Recording *load.Recording
	Readings  []load.Reading
	Written   int // keys
	// Environment is that of the generator, if it is another process.
	Environment results.Environment
}

// SpareProcs gives the generator of an open loop more of Go's processors than cores. Idle ones look
// after timers: else a due client waits for the work of others, though the kernel would run both.
// It leaves a GOMAXPROCS that the user has set.
func SpareProcs(rate float64) (restore func()) {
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
	switch t.Kind {
	case Measure:
		r.Recording, err = load.Run(ctx, t.Load, on, t.OnInterval)
	case Preload:
		if r.Written, err = load.Write(ctx, t.Load, on, load.Put, t.Limit); err != nil {
			err = fmt.Errorf("preload: %w", err)
		}
	case Delete:
		err = target.Delete(ctx, t.Load, on)
	case ReadBack:
		r.Readings, err = load.ReadBack(ctx, t.Load, on, t.Keys, t.Must, t.Limit, t.Since)
	default:
		err = fmt.Errorf("task %q is not one of %s, %s, %s, %s", t.Kind, Measure, Preload, Delete, ReadBack)
	}
	return &r, err
}
