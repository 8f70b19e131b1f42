package profile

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
		p.Start(t.Context())
		p.Finish(t.Context(), trial)
		data, err := os.ReadFile(filepath.Join(dir.Path, "pprof/v01", test.dirOfNode2, results.CPUProfileFile))
		require.NoError(t, err)
		assert.Equal(t, "node2", string(data))
		assert.Nil(t, trial.LeaderProfile)
		assert.Contains(t, trial.NoLeaderProfile, test.wantProblem)
	}
}
