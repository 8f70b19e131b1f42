package runner

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

func TestProfileJobs(t *testing.T) {
	for measure, want := range map[string]map[string]time.Duration{
		"duration: 10s": {"pprof/v01-batching=greedy": 5 * time.Second, "pprof/v03-batching=none": 9 * time.Second},
		"duration: 1s":  {"pprof/v01-batching=greedy": 5 * time.Second, "pprof/v03-batching=none": 6 * time.Second},
		"duration: 10s, profile-variants: all": {
			"pprof/v01-batching=greedy": 5 * time.Second,
			"pprof/v02-batching=linger": 20 * time.Second,
			"pprof/v03-batching=none":   9 * time.Second,
		},
		"profile-duration: 1m": {"pprof/v01-batching=greedy": time.Minute, "pprof/v03-batching=none": time.Minute},
		"profile-duration: 0s": {},
	} {
		r := newTestRunner(t, "name: x\nceiling: none\nfixed: {topology: processes}\n"+
			"vary: {batching: [greedy, linger, none]}\nbaseline: {batching: greedy}\n"+
			"measure: {repetitions: 4, "+measure+"}\n")
		r.run = &results.Run{Experiment: results.ExperimentInfo{Repetitions: 4, Axes: r.Matrix.Axes}}
		opsPerS := map[string]float64{"greedy": 1000, "linger": 900, "none": 100}
		cores := map[string]float64{"greedy": 1, "linger": 0.1, "none": 0.5}
		for _, v := range r.Matrix.Variants {
			r.run.Variants = append(r.run.Variants, v.Variant)
			batching := v.Params["batching"]
			r.run.Trials = append(r.run.Trials, results.Trial{
				Variant: v.ID, Repetition: 1, Kind: results.TrialMeasured, Outcome: results.OutcomeOK,
				WindowS: 1, Operations: 100, OpsPerS: opsPerS[batching],
				Stages:    &results.Stages{Leader: 2},
				Processes: map[string]results.Process{"node1": {CPUS: 2}, "node2": {CPUS: cores[batching]}},
			})
		}
		got := map[string]time.Duration{}
		for _, j := range r.profileJobs() {
			got[j.profile.dir] = j.profile.window
		}
		assert.Equal(t, want, got, measure)
		assert.Len(t, r.estimateProfiles(), len(want), measure)
	}
}

// Every built-in experiment takes profiles, unless it times a single event.
func TestBuiltinExperimentsTakeProfiles(t *testing.T) {
	for name, want := range map[string]int{
		"small-values": 2, "chunk-size-short": 2, "chunking": 2, "memory": 1, "failover": 0, "catch-up": 0,
	} {
		e, err := experiment.Load(name, targets)
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		with, _ := Estimate(Options{Experiment: e, Matrix: m})
		without, _ := Estimate(Options{Experiment: e, Matrix: m, NoProfiles: true})
		assert.Equal(t, want, with-without, name)
	}
}

func TestRoleDirs(t *testing.T) {
	for _, test := range []struct{ names, leader, want string }{
		{names: "generator node1 node2 node3", leader: "node2", want: "generator follower-1 leader follower-2"},
		{names: "generator node1 node2", leader: "node1", want: "generator leader follower"},
		{names: "generator node1 node2", want: "generator node1 node2"},
		{names: "process", leader: "node1", want: "process"},
	} {
		names := strings.Fields(test.names)
		dirs := roleDirs(names, test.leader)
		var got []string
		for _, name := range names {
			got = append(got, dirs[name])
		}
		assert.Equal(t, test.want, strings.Join(got, " "))
	}
}

// The directories are named after the roles that the nodes turn out to have had, if those are known.
func TestProfilesFollowTheLeader(t *testing.T) {
	for _, test := range []struct {
		stages      results.Stages
		dirOfNode2  string
		wantProblem string
	}{
		{stages: results.Stages{Leader: 2}, dirOfNode2: "leader", wantProblem: "parsing profile"},
		{stages: results.Stages{Leader: 3}, dirOfNode2: "follower-2", wantProblem: "the leader, node3, has no pprof"},
		{stages: results.Stages{InvalidReason: "it changed"}, dirOfNode2: "node2", wantProblem: "for the whole window"},
	} {
		dir, err := results.CreateRunDir(t.TempDir())
		require.NoError(t, err)
		t.Cleanup(dir.Close)
		p := &profiler{
			bed:      &testbed{runner: &runner{Options: Options{Dir: dir}}},
			plan:     &profilePlan{dir: "pprof/v01", window: time.Second},
			baseURLs: map[string]string{},
			captures: map[string]map[string]capture{},
		}
		for _, name := range []string{"node1", "node2"} {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				_, _ = w.Write([]byte(name))
			}))
			t.Cleanup(server.Close)
			p.baseURLs[name] = server.URL
		}

		trial := &results.Trial{Stages: &test.stages}
		p.start(t.Context())
		p.finish(t.Context(), trial)
		data, err := os.ReadFile(filepath.Join(dir.Path, "pprof/v01", test.dirOfNode2, results.CPUProfileFile))
		require.NoError(t, err)
		assert.Equal(t, "node2", string(data))
		assert.Nil(t, trial.LeaderProfile)
		assert.Contains(t, trial.NoLeaderProfile, test.wantProblem)
	}
}
