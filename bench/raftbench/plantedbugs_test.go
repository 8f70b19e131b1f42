package raftbench

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// plantedBugs are changes to raftkv that exist only in the binary of buildWithBugs. One takes effect
// without a WAL and the other with it, because a build for each would take twice as long.
var plantedBugs = []struct {
	file     string // relative to the root of the module
	old, new string
}{
	{ // Node 3 advances its applied index over every second entry without executing it.
		file: "kv/internal/replica/apply.go",
		old:  "results, err = r.store.Apply(e.GetIndex(), e.GetTerm(), e.GetData(), results[:0])",
		new: `data := e.GetData()
			if r.cfg.ID == 3 && r.cfg.WAL == nil && e.GetIndex()%2 == 0 {
				data = nil
			}
			results, err = r.store.Apply(e.GetIndex(), e.GetTerm(), data, results[:0])`,
	},
	{ // Node 3 acknowledges entries when it queues them for its WAL.
		file: "kv/internal/replica/wal.go",
		old:  "r.walQueue.enqueue(",
		new: `for _, ack := range m.GetResponses() {
				if r.cfg.ID == 3 && ack.GetTo() != 3 && ack.GetType() == raftpb.MsgAppResp && !ack.GetReject() {
					r.send([]*raftpb.Message{{Type: ack.Type, From: ack.From, To: ack.To, Term: ack.Term, Index: ack.Index}})
				}
			}
			r.walQueue.enqueue(`,
	},
}

// buildWithBugs returns the path of a raftbench binary whose simulated nodes have the plantedBugs.
func buildWithBugs(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	replacements := map[string]string{}
	for _, bug := range plantedBugs {
		original, err := filepath.Abs(filepath.Join("..", "..", bug.file))
		require.NoError(t, err)
		source, err := os.ReadFile(original)
		require.NoError(t, err)
		require.Equal(t, 1, strings.Count(string(source), bug.old), "%s has changed, so plant its bug again", bug.file)

		replacements[original] = filepath.Join(dir, filepath.Base(bug.file))
		changed := strings.Replace(string(source), bug.old, bug.new, 1)
		require.NoError(t, os.WriteFile(replacements[original], []byte(changed), 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replacements})
	require.NoError(t, err)
	overlayFile := filepath.Join(dir, "overlay.json")
	require.NoError(t, os.WriteFile(overlayFile, overlay, 0o600))

	require.NoError(t, testutil.Build(t.Context(), dir, "-overlay="+overlayFile, "raftlab/cmd/raftbench"))
	return filepath.Join(dir, "raftbench")
}

// Each load passes --verify with raftkv as it is, and fails it with a bug that a quorum would hide.
func TestVerifyFindsPlantedBugs(t *testing.T) {
	testutil.SkipIfShort(t)
	withBugs := buildWithBugs(t)
	for name, tt := range map[string]struct {
		flags []string
		want  string
	}{
		"a follower skips entries": {
			want: `the replicas have diverged: .* on nodes 1 and 2, but \w+ on node 3`,
		},
		// Only nodes 1 and 3 can commit the last writes, and node 1 does not return.
		"a follower acknowledges entries that it has not written": {
			flags: []string{"--storage=wal", "--events=partition 2 at 300ms for 400ms; stall-disk 3 at 400ms for 300ms; " +
				"kill 1 at 600ms; kill 3 at 600ms; restart killed at 800ms"},
			want: `consistency violations?; the first: .* was acknowledged`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			run := func(program string) (code int, output string) {
				args := append([]string{
					"run", "--topology=simulated", "--cores=0", "--link-delay=5ms", "--rate=500", "--duration=1s",
					"--set=keys=1000", "--seed=1", "--no-profiles", "--verify", "--out", newRunPath(t),
				}, tt.flags...)
				cmd := exec.CommandContext(t.Context(), program, args...)
				out, err := cmd.CombinedOutput()
				require.NotNil(t, cmd.ProcessState, err)
				return cmd.ProcessState.ExitCode(), unwrap(string(out))
			}

			code, output := run(filepath.Join(binDir, "raftbench"))
			assert.Equal(t, exitDone, code, output)
			assert.Contains(t, output, "nodes have the same state hash")

			code, output = run(withBugs)
			assert.Equal(t, exitFailed, code, output)
			assert.Regexp(t, tt.want, output)
			assert.NotContains(t, output, "the same state hash")
		})
	}
}
