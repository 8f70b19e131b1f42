package programtest

import (
	"os"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/gate"
	"raftlab/internal/testutil"
)

// Each build is a script that needs the file next to it, and stays the parent of the server.
func TestGateComparesTheCPUTimeOfTwoBuilds(t *testing.T) {
	testutil.SkipIfShort(t)
	if !testutil.HasProc() {
		t.Skip("the CPU time of a program is read from /proc")
	}
	self, err := os.Executable()
	require.NoError(t, err)
	t.Chdir(t.TempDir())
	require.NoError(t, os.Symlink(self, "toy"))
	for name, variable := range map[string]string{"old": "", "new": wasteVariable + "=1"} {
		script := "#!/bin/sh\n" + variable + ` "${0%/*}/toy" "$@"` + "\nexit\n"
		require.NoError(t, os.WriteFile(name, []byte(script), 0o700))
	}

	o := run(t, "--vary server-bin=old,new --max-regression 10% --nodes 1 -c 1 --think-time 20ms -d 300ms "+
		"--repetitions 5", "")
	assert.Equal(t, study.ExitRegression, o.code, o.output)
	stored, err := rundir.Read(o.dir)
	require.NoError(t, err)
	assert.NotEqual(t, stored.Variants[0].Server, stored.Variants[1].Server)
	assert.Contains(t, o.output, "new is the server toy "+stored.Variants[1].Server)
	statuses := map[string]answer.GateStatus{}
	for _, row := range gate.Evaluate(stored).Rows {
		statuses[row.Metric] = row.Status
	}
	assert.Equal(t, answer.GateRegression, statuses[results.MetricServerCPU], o.output)
}
