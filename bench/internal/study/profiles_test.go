package study_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/labtest"
)

func TestProfileJobs(t *testing.T) {
	for measure, want := range map[string]map[string]time.Duration{
		"duration: 10s": {"pprof/v01-batching=greedy": 5 * time.Second, "pprof/v03-batching=none": 9 * time.Second},
		"duration: 1s":  {"pprof/v01-batching=greedy": 5 * time.Second, "pprof/v03-batching=none": 6 * time.Second},
		"duration: 10s, profile-variants: baseline": {"pprof/v01-batching=greedy": 5 * time.Second},
		"duration: 10s, profile-variants: all": {
			"pprof/v01-batching=greedy": 5 * time.Second,
			"pprof/v02-batching=linger": 20 * time.Second,
			"pprof/v03-batching=none":   9 * time.Second,
		},
		"duration: 2s, profile-kind: mutex": {
			"pprof/v01-batching=greedy": 8 * time.Second,
			"pprof/v03-batching=none":   8 * time.Second,
		},
		"profile-duration: 1m": {"pprof/v01-batching=greedy": time.Minute, "pprof/v03-batching=none": time.Minute},
		"profile-duration: 0s": {},
	} {
		s := newRunner(t, "fixed: {topology: multi-process}\nvary: {batching: [greedy, linger, none]}\n"+
			"baseline: {batching: greedy}\nmeasure: {repetitions: 4, "+measure+"}\n")
		assert.Len(t, s.Plan().Profiles, len(want), measure)

		opsPerS := map[string]float64{"greedy": 1000, "linger": 900, "none": 100}
		cores := map[string]float64{"greedy": 1, "linger": 0.1, "none": 0.5}
		got := map[string]time.Duration{}
		l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
			if j.Profile != nil {
				got[j.Profile.Dir] = j.Profile.Window
			}
			batching := j.Variant.Params["batching"]
			trial.OpsPerS = opsPerS[batching]
			trial.Stages = &results.Stages{Leader: 2}
			trial.Processes = map[string]results.Process{"node1": {CPUS: 2}, "node2": {CPUS: cores[batching] * trial.WindowS}}
		}}
		l.Run(t, s)
		assert.Equal(t, want, got, measure)
		assert.Len(t, s.Run.Trials, s.Run.TrialsPlanned, measure)
		if len(want) > 0 {
			assert.Equal(t, lab.StableMemory, l.Batches[len(l.Batches)-1].Policy.Memory,
				"as in the short slices of the measured trials")
		}
	}
}

// Built-in experiments take profiles, except for those that time a single event.
func TestBuiltinExperimentsTakeProfiles(t *testing.T) {
	for name, want := range map[string]int{
		"throughput": 1, "chunk-size": 2, "memory": 1, "failover": 0, "catch-up": 0,
	} {
		assert.Len(t, newRunner(t, name).Plan().Profiles, want, name)
	}
}

// The overview's profile is long enough for a flame graph. On two cores, its leader uses 0.8 of them, and
// yields 73 samples per second.
func TestOverviewProfilesLongEnough(t *testing.T) {
	var window time.Duration
	l := labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
		if j.Profile != nil && j.Variant.Baseline {
			window = j.Profile.Window
		}
		trial.Stages = &results.Stages{Leader: 1}
		trial.Processes = map[string]results.Process{"node1": {CPUS: 0.8 * trial.WindowS}}
	}}
	l.Run(t, newRunner(t, "throughput-short"))
	assert.Greater(t, 73*window.Seconds(), float64(results.MinProfileSamples))
}

func TestProfileDirNamesTheNodes(t *testing.T) {
	var dirs []string
	l := labtest.Lab{Complete: func(j lab.Job, _ *results.Trial) {
		if j.Profile != nil {
			dirs = append(dirs, j.Profile.Dir)
		}
	}}
	l.Run(t, newRunner(t, "vary: {codec@2+3: [proto, zero-copy]}\nbaseline: {codec@2+3: proto}\n"))
	assert.Contains(t, dirs, "pprof/v01-codec@2+3=proto")
}
