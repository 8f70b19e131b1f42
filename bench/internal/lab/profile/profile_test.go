package profile

import (
	"context"
	"net/http"
	"net/http/httptest"
	"net/http/pprof"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/cpuprofile"
	"raftlab/bench/internal/results"
)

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
		p := &Profiler{
			dir:      dir,
			options:  &Options{Dir: "pprof/v01", Window: time.Second},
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
		p.Start(t.Context(), nil)
		p.Finish(t.Context(), trial)
		data, err := os.ReadFile(filepath.Join(dir.Path, "pprof/v01", test.dirOfNode2, results.CPUProfileFile))
		require.NoError(t, err)
		assert.Equal(t, "node2", string(data))
		assert.Nil(t, trial.LeaderProfile)
		assert.Contains(t, trial.NoLeaderProfile, test.wantProblem)
	}
}

// newProfiler returns a profiler of one node, whose debug port is served by handler.
func newProfiler(t *testing.T, options *Options, handler http.HandlerFunc) *Profiler {
	t.Helper()
	dir, err := results.CreateRunDir(t.TempDir())
	require.NoError(t, err)
	t.Cleanup(dir.Close)
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return &Profiler{
		dir:      dir,
		options:  options,
		baseURLs: map[string]string{"node1": server.URL},
		captures: map[string]map[string]capture{},
	}
}

func TestContentionIsProfiledAfterTheCPU(t *testing.T) {
	var samplers atomic.Int32
	p := newProfiler(t, &Options{Window: time.Second, Detailed: true}, func(_ http.ResponseWriter, r *http.Request) {
		if rate := r.FormValue("rate"); rate != "" && rate != "0" {
			samplers.Add(1)
		}
	})
	trial := &results.Trial{}
	p.Start(t.Context(), nil)
	p.Finish(t.Context(), trial)
	assert.Zero(t, samplers.Load())

	p.RecordContention(t.Context(), trial)
	assert.EqualValues(t, 2, samplers.Load())
	assert.Len(t, trial.Profiles, 6)
	assert.Subset(t, trial.Profiles, []string{"node1/block.pb.gz", "node1/mutex.pb.gz"})
}

func TestInterruptEndsTheCPUProfile(t *testing.T) {
	interrupt := make(chan struct{})
	p := newProfiler(t, &Options{Window: time.Hour}, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/profile") {
			close(interrupt)
			pprof.Profile(w, r)
		}
	})
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	trial := &results.Trial{}
	p.Start(ctx, interrupt)
	p.Finish(ctx, trial)
	assert.Empty(t, trial.Warnings)

	data, err := os.ReadFile(filepath.Join(p.dir.Path, "node1", results.CPUProfileFile))
	require.NoError(t, err)
	_, err = cpuprofile.Parse(data)
	require.NoError(t, err)
}
