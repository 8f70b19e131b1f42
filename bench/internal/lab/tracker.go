package lab

import (
	"sync"
	"sync/atomic"
	"time"

	"raftlab/bench/internal/lab/generator"
	"raftlab/bench/internal/load"
)

// tracker tells at any moment how far a simulated trial has got, because a single interval of virtual time
// may take minutes. It is safe for concurrent use.
type tracker struct {
	keys       atomic.Int64 // that have been preloaded
	operations atomic.Int64 // that the load has completed

	mu        sync.Mutex
	totalKeys int
	loadStart time.Time // zero until the warm-up begins
	loadEnd   time.Time // as far as it is known

	countedAt  time.Time // when the throughput was last computed
	counted    int64     // keys and operations at that time
	throughput float64
}

// follow attaches the tracker to a task that is about to run.
func (t *tracker) follow(task *generator.Task) {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch task.Kind {
	case generator.Preload:
		task.Completed = &t.keys
		t.totalKeys = task.Load.Keys
	case generator.Measure:
		task.Completed = &t.operations
		t.loadStart = time.Now()
		t.loadEnd = t.loadStart.Add(task.Load.Warmup + task.Load.Duration)
	default:
		return
	}
	t.countedAt = time.Now()
	t.counted = t.keys.Load()
}

// observe takes note of an interval of the trial.
func (t *tracker) observe(iv load.Interval) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if iv.Remaining > 0 {
		t.loadEnd = time.Now().Add(iv.Remaining)
	}
}

// pulse returns the trial's progress, with its throughput since the previous call.
func (t *tracker) pulse() childMessage {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.countedAt.IsZero() { // the servers are starting
		return childMessage{Interim: &Interim{}}
	}
	now := time.Now()
	if hasEnded := !t.loadEnd.IsZero() && now.After(t.loadEnd); !hasEnded && now.After(t.countedAt) {
		count := t.keys.Load() + t.operations.Load()
		t.throughput = float64(count-t.counted) / now.Sub(t.countedAt).Seconds()
		t.counted = count
		t.countedAt = now
	}

	m := childMessage{Interim: &Interim{Throughput: t.throughput}}
	if t.loadStart.IsZero() {
		m.Keys = &KeyProgress{Action: actionLoading, Done: int(t.keys.Load()), Total: t.totalKeys}
	} else {
		m.Interim.Fraction = min(1, float64(now.Sub(t.loadStart))/float64(t.loadEnd.Sub(t.loadStart)))
	}
	return m
}
