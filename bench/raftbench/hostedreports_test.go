package raftbench

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

// No report of a hosted store names a setting that it lacks, or shows what only raftkv's nodes can tell.
func TestReportsOfHostedStoreLeaveRaftkvOut(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it runs a program that is built without the detector")
	dir := t.TempDir()
	require.NoError(t, testutil.Build(t.Context(), dir, "raftlab/bench/raftbench/testdata/toybench"))
	const common = "run --target toy --topology simulated --cores 0 --link-delay 10ms --seed 1 -d 2s "
	const wal = "--storage wal --disk-delay 5ms "

	for name, tt := range map[string]struct{ flags, events, want, wantNot string }{
		// The edges of the window can separate a write from its fsync.
		"load":       {flags: wal + "-c 16", want: ` (3\.9\d?|4|4\.0\d) writes per fsync`},
		"in memory":  {flags: "-c 16 --op mixed --verify", want: "wire-B/op", wantNot: "fsyncs/op"},
		"comparison": {flags: wal + "-c 16 --vary batch=4,8 --set leader=2", want: "Use batch=8"},
		"TCP":        {flags: "-c 16 --tcp-buffer 2MiB,4MiB", want: "never filled the buffer"},
		"rate curve": {flags: wal + "--rate 50,500", want: "highest sustained rate"},
		"catch-up":   {flags: wal + "--rate 50", events: "kill follower at 200ms; restart killed at 1s", want: "Catch-up"},
	} {
		t.Run(name, func(t *testing.T) {
			out := filepath.Join(t.TempDir(), "run")
			args := append(strings.Fields(common+tt.flags), "--out", out)
			if tt.events != "" {
				args = append(args, "--events", tt.events)
			}
			printed, err := exec.CommandContext(t.Context(), filepath.Join(dir, "toybench"), args...).CombinedOutput()
			require.NoError(t, err, string(printed))
			page, err := os.ReadFile(filepath.Join(out, "report.html"))
			require.NoError(t, err)
			text := reporttest.Unwrap(string(printed) + string(page))
			run, err := rundir.Read(out)
			require.NoError(t, err)

			assert.Regexp(t, tt.want, text)
			assert.Contains(t, text, "clients call toy directly")
			foreign := []string{"from the log", "from a snapshot", "per append", "raftbench run"}
			if tt.wantNot != "" {
				foreign = append(foreign, tt.wantNot)
			}
			for _, s := range setting.List(new(experiment.DefaultSettings(experiment.NewRegistry()).Node)) {
				// A name without a dash may be an ordinary word.
				if _, isOwn := run.Variants[0].Config[s.Name]; !isOwn && strings.Contains(s.Name, "-") {
					foreign = append(foreign, s.Name)
				}
			}
			for _, word := range foreign {
				assert.NotContains(t, text, word)
			}
		})
	}
}
