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

// openLoopCompletions returns the completions of a server that answers at once, except in stalls. Operations
// due in a stall are answered at its end.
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
	event := func(at time.Duration, do string) results.Event {
		return results.Event{OffsetS: at.Seconds(), Action: do}
	}
	for name, c := range map[string]struct {
		stalls [][2]time.Duration
		events []results.Event
		outage time.Duration
	}{
		"one outage":        {[][2]time.Duration{{1000 * ms, 1500 * ms}}, []results.Event{event(1000*ms, experiment.ActionKill)}, 500 * ms},
		"some on their way": {[][2]time.Duration{{996 * ms, 1500 * ms}}, []results.Event{event(1000*ms, experiment.ActionKill)}, 504 * ms},
		"nothing to notice": {nil, []results.Event{event(1000*ms, experiment.ActionKill)}, ms},
		"the worst of two": {
			[][2]time.Duration{{1000 * ms, 1100 * ms}, {3000 * ms, 3700 * ms}},
			[]results.Event{event(1000*ms, experiment.ActionKill), event(3000*ms, experiment.ActionRestart)},
			700 * ms,
		},
		"over before the restart": {
			[][2]time.Duration{{1000 * ms, 1700 * ms}},
			[]results.Event{event(1000*ms, experiment.ActionKill), event(3000*ms, experiment.ActionRestart)},
			700 * ms,
		},
		"not back in the window": {[][2]time.Duration{{1000 * ms, 6000 * ms}}, []results.Event{event(1000*ms, experiment.ActionKill)}, 5000 * ms},
		"before the event":       {[][2]time.Duration{{200 * ms, 800 * ms}}, []results.Event{event(1000*ms, experiment.ActionKill)}, ms},
		"without events":         {[][2]time.Duration{{200 * ms, 800 * ms}}, []results.Event{event(900*ms, "")}, 600 * ms},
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
		assert.InDelta(t, c.outage+ms, trial.DowntimeNs, float64(ms), name)
	}
}

// If the service never returns, its downtime is at least as long as the trial waited.
func TestDowntimeIsCensored(t *testing.T) {
	completions := openLoopCompletions(1200 * ms)
	for _, events := range [][]results.Event{
		nil, {{Action: experiment.ActionKill, OffsetS: 1}}, {{Action: experiment.ActionKill, OffsetS: 1}, {Action: experiment.ActionPause, OffsetS: 1.5}},
	} {
		trial := results.Trial{WindowS: 2, Events: events}
		measureDowntime(&trial, newRecording(completions))
		assert.True(t, trial.Censored(results.MetricDowntime))
		assert.InDelta(t, 30800*ms, trial.DowntimeNs, float64(ms), "%d events", len(events))
	}
}

// A stall that outlasts the window of a closed loop is its maximum latency.
func TestOverrunIsTheMaximum(t *testing.T) {
	var tr trial
	tr.Response = map[string]results.Latency{"put": {MaxNs: 5}, "get": {MaxNs: 7}, "all": {MaxNs: 7}}
	tr.Service = map[string]results.Latency{}
	var rec load.Recording
	rec.MaxOverrun[load.Put] = 900
	tr.includeOverrun(&rec)
	assert.Equal(t, map[string]results.Latency{"put": {MaxNs: 900}, "get": {MaxNs: 7}, "all": {MaxNs: 900}}, tr.Response)
}
