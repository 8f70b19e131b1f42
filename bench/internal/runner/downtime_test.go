package runner

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// openLoopCompletions returns the completion times of an open loop against a server that responds
// immediately, except during stalls. Operations that are due in a stall complete when it ends.
func openLoopCompletions(window time.Duration, stalls ...[2]time.Duration) []time.Duration {
	var all []time.Duration
	for due := time.Duration(0); due < window; due += time.Millisecond {
		end := due + 200*time.Microsecond
		for _, s := range stalls {
			if end >= s[0] && end < s[1] {
				end = s[1]
			}
		}
		all = append(all, end)
	}
	return all
}

func newRecording(completions []time.Duration) *load.Recording {
	return &load.Recording{
		Config:     load.Config{MaxCompletions: 1 << 20, RecoveryTimeout: 30 * time.Second},
		Operations: uint64(len(completions)), Completions: completions,
	}
}

const ms = time.Millisecond

func TestMeasureDowntime(t *testing.T) {
	kill := results.Event{OffsetS: 1, Action: experiment.ActionKill}
	restart := results.Event{OffsetS: 3, Action: experiment.ActionRestart}
	for name, c := range map[string]struct {
		stalls   [][2]time.Duration
		events   []results.Event
		downtime time.Duration
	}{
		"one stall": {
			stalls:   [][2]time.Duration{{1000 * ms, 1500 * ms}},
			events:   []results.Event{kill},
			downtime: 500 * ms,
		},
		"operations in flight at the event": {
			stalls:   [][2]time.Duration{{996 * ms, 1500 * ms}},
			events:   []results.Event{kill},
			downtime: 504 * ms,
		},
		"no stall": {events: []results.Event{kill}, downtime: ms},
		"longer of two stalls": {
			stalls:   [][2]time.Duration{{1000 * ms, 1100 * ms}, {3000 * ms, 3700 * ms}},
			events:   []results.Event{kill, restart},
			downtime: 700 * ms,
		},
		"recovery before the restart": {
			stalls:   [][2]time.Duration{{1000 * ms, 1700 * ms}},
			events:   []results.Event{kill, restart},
			downtime: 700 * ms,
		},
		"recovery after the window": {
			stalls:   [][2]time.Duration{{1000 * ms, 6000 * ms}},
			events:   []results.Event{kill},
			downtime: 5000 * ms,
		},
		"stall before the event": {
			stalls:   [][2]time.Duration{{200 * ms, 800 * ms}},
			events:   []results.Event{kill},
			downtime: ms,
		},
		"no planned event": {
			stalls:   [][2]time.Duration{{200 * ms, 800 * ms}},
			events:   []results.Event{{OffsetS: 0.9}},
			downtime: 600 * ms,
		},
	} {
		trial := results.Trial{WindowS: 5, Events: c.events}
		rec := newRecording(openLoopCompletions(5*time.Second+ms, c.stalls...))
		for _, at := range slices.Backward(rec.Completions) {
			if at >= 5*time.Second {
				rec.ResumedAt = at
			}
		}
		measureDowntime(&trial, rec)
		assert.Empty(t, trial.CensoredMetrics, name)
		assert.InDelta(t, c.downtime+ms, trial.DowntimeNs, float64(ms), name)
		if c.downtime > ms {
			start := time.Duration(trial.DowntimeStartS * float64(time.Second))
			startsNear := func(stall [2]time.Duration) bool { return (stall[0] - start).Abs() <= 2*ms }
			assert.True(t, slices.ContainsFunc(c.stalls, startsNear), "%s: starts at %v", name, start)
		}
	}
}

// If the cluster never recovers, the time that the trial waited is a lower bound of its downtime.
func TestDowntimeIsCensored(t *testing.T) {
	completions := openLoopCompletions(1200 * ms)
	for _, events := range [][]results.Event{
		nil,
		{{Action: experiment.ActionKill, OffsetS: 1}},
		{{Action: experiment.ActionKill, OffsetS: 1}, {Action: experiment.ActionPause, OffsetS: 1.5}},
	} {
		trial := results.Trial{WindowS: 2, Events: events}
		measureDowntime(&trial, newRecording(completions))
		assert.True(t, trial.Censored(results.MetricDowntime))
		assert.InDelta(t, 30800*ms, trial.DowntimeNs, float64(ms), "%d events", len(events))
	}
}

// A stall that outlasts the window of a closed loop is reported as the maximum latency.
func TestOverrunIsTheMaximum(t *testing.T) {
	var tr trial
	tr.Response = map[string]results.Latency{"put": {MaxNs: 5}, "get": {MaxNs: 7}, "all": {MaxNs: 7}}
	tr.Service = map[string]results.Latency{}
	var rec load.Recording
	rec.MaxOverrun[load.SmallPut] = 900
	tr.IncludeOverrun(&rec)
	assert.Equal(t, map[string]results.Latency{"put": {MaxNs: 900}, "get": {MaxNs: 7}, "all": {MaxNs: 900}}, tr.Response)
}
