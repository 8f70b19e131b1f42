package raftbench

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/builtin"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/studytest"
	"raftlab/internal/testutil"
)

// withState is a backend whose nodes report their state through a wrapper.
type withState struct {
	driver.Backend

	wrap func(driver.StateFunc) driver.StateFunc
}

func (b withState) Start(ctx context.Context, cfg driver.StartConfig) (*driver.Servers, error) {
	servers, err := b.Backend.Start(ctx, cfg)
	if err == nil {
		servers.State = b.wrap(servers.State)
	}
	return servers, err
}

// The exit code and all formats agree on what the comparison of the replicas has found.
func TestVerifyReportsTheReplicas(t *testing.T) {
	unchanged := func(state driver.StateFunc) driver.StateFunc { return state }
	corrupted := func(state driver.StateFunc) driver.StateFunc {
		return func(ctx context.Context, n *cluster.Node, withHash bool) (cluster.State, error) {
			s, err := state(ctx, n, withHash)
			if n.ID == 2 {
				s.Hash = []byte{0xba, 0xd0}
			}
			return s, err
		}
	}
	const passed = "Replicas: 3 nodes have the same state hash."
	for _, tt := range testutil.FewIfShort(t, []struct {
		name, nodes string
		wrap        func(driver.StateFunc) driver.StateFunc
		code        int
		want        string
	}{
		{name: "equal", nodes: "3", wrap: unchanged, want: passed},
		{name: "diverged", nodes: "3", wrap: corrupted, code: exitFailed, want: "on nodes 1 and 3, but bad0 on node 2"},
		{name: "one node", nodes: "1", wrap: unchanged, want: "not compared, because the cluster has only one node"},
		{
			name: "no hash", nodes: "3", wrap: func(driver.StateFunc) driver.StateFunc { return nil },
			want: "not compared, because target=wrapped reports no state hash",
		},
	}) {
		t.Run(tt.name, func(t *testing.T) {
			d := builtin.Raftkv()
			d.Name = "wrapped"
			d.Backend = withState{Backend: d.Backend, wrap: tt.wrap}
			standIns = []*driver.Driver{d}
			t.Cleanup(func() { standIns = nil })

			// On a busy machine, the window may end before any operation does.
			retry(t, func(try *attempt) {
				dir := newRunPath(t)
				code, stdout, stderr := raftbench(t.Context(), "run", "--verify", "--set=target=wrapped",
					"--topology=in-process", "--nodes", tt.nodes, "--clients=1", "--set=keys=4",
					"--warmup=0s", "--duration=100ms", "--no-profiles", "--out", dir)
				if !assert.Equal(try, tt.code, code, stderr) || !assert.Contains(try, unwrap(stdout), tt.want, stderr) {
					return
				}
				assert.Equal(t, tt.want == passed, strings.Contains(stdout, "Replicas:"))

				files := []string{"report.html", "results.json"}
				if tt.want == passed { // results.json lists only violations and warnings
					files = files[:1]
				}
				for _, name := range files {
					content, err := os.ReadFile(filepath.Join(dir, name))
					require.NoError(t, err)
					assert.True(t, strings.Contains(string(content), tt.want), "%s lacks %q", name, tt.want)
				}
			})
		})
	}
}

// With --verify, a trial that has replicas must have compared two, unless it has failed anyway.
func TestExitCodeOfUncomparedReplicas(t *testing.T) {
	none := &results.ReplicaCheck{NotCompared: []uint64{1, 2, 3}}
	two := &results.ReplicaCheck{Compared: []uint64{1, 2}, NotCompared: []uint64{3}}
	for name, tt := range map[string]struct {
		check   *results.ReplicaCheck
		outcome results.Outcome
		want    int
	}{
		"two of three":       {check: two, outcome: results.OutcomeOK, want: exitDone},
		"none":               {check: none, outcome: results.OutcomeOK, want: exitInconclusive},
		"none, but failed":   {check: none, outcome: results.OutcomeFailed, want: exitDone},
		"nothing to compare": {outcome: results.OutcomeOK, want: exitDone},
	} {
		first := fakeTrial("v01", 1, 5)
		first.Histories = &results.HistoryCheck{Keys: 2}
		first.Replicas = two
		second := fakeTrial("v01", 2, 5)
		second.Replicas = tt.check
		second.Outcome = tt.outcome
		run := &results.Run{
			Variants: []results.Variant{{ID: "v01", Role: results.RoleMeasured}},
			Trials:   []results.Trial{first, second},
		}
		assertExitCode(t, tt.want, checkOutcome(studytest.Report(run), true), name)
	}
}
