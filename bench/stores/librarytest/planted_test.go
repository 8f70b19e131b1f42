package librarytest

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// plantedBug is a copy of an adapter with some edits.
type plantedBug struct {
	adapter, name string
	edits         []string // pairs of a text that occurs once in the adapter, and its replacement
	violation     string   // that --verify must report; empty if the copy is correct
	skipsFailover bool     // saves the time of the runs that cannot find the bug
}

func (b plantedBug) target() string { return b.adapter + "-" + b.name }

const (
	notDurable      = "acknowledged before a quorum had synced them"
	lostPuts        = "a node has lost or repeated puts"
	notLinearizable = "are not linearizable"
	lostWrite       = "(has an older value than the one that was acknowledged|" + notDurable + ")"
	differentState  = "the replicas have diverged: at applied index"
)

// etcdraftOptions replaces the options that the documented check has for hashicorp.
const etcdraftOptions = "options='--set snapshot-count=100 --set snapshot-catchup-entries=10 " +
	"--set CheckQuorum=true --set PreVote=true'"

// onHashicorpFollowers returns the edits that make a follower execute a statement in place of Sync.
func onHashicorpFollowers(statement string) []string {
	return []string{
		"storage := h.Saved.(*disk).mount(h.Sync)", `var started *Node
		storage := h.Saved.(*disk).mount(func(size int) {
			if started != nil && !started.Status().IsLeader {
				` + statement + `
				return
			}
			h.Sync(size)
		})`,
		"n.verifyLeader = newVerifier(", "started = n\nn.verifyLeader = newVerifier(",
	}
}

var plantedBugs = []plantedBug{
	{adapter: "hashicorp", name: "correct"},
	{
		adapter: "hashicorp", name: "late-sync", violation: notDurable,
		edits: []string{"mount(h.Sync)", "mount(func(size int) { go h.Sync(size) })"},
	},
	{adapter: "hashicorp", name: "follower-never-syncs", violation: notDurable, edits: onHashicorpFollowers("")},
	{adapter: "hashicorp", name: "early-response", violation: notDurable, edits: onHashicorpFollowers("go h.Sync(size)")},
	{
		adapter: "hashicorp", name: "follower-skips-puts", violation: lostPuts,
		edits: []string{
			"	chunks assembler\n", "	chunks assembler\nhasRestarted bool\n",
			"n.transport = newTransport(",
			"last, _ := storage.Logs.LastIndex()\nn.state.hasRestarted = last > 0\nn.transport = newTransport(",
			"if put == nil {", "if put == nil || m.hasRestarted && entry.Index%10 == 0 {",
		},
	},
	{
		adapter: "hashicorp", name: "no-barrier", violation: notLinearizable,
		edits: []string{"if n.readableTerm.Load() != term {", "if false {"},
	},
	{
		adapter: "hashicorp", name: "ignores-lost-leadership", violation: lostWrite, skipsFailover: true,
		edits: []string{
			"last.Error(); err != nil {",
			"last.Error(); errors.Is(err, raft.ErrLeadershipLost) {\nreturn nil\n} else if err != nil {",
		},
	},
	{
		adapter: "hashicorp", name: "restore-drops-keys", violation: differentState, skipsFailover: true,
		edits: []string{"m.data = s.Data", "clear(m.data)"},
	},

	{adapter: "etcdraft", name: "correct"},
	{
		adapter: "etcdraft", name: "late-sync", violation: notDurable,
		edits: []string{"n.host.Sync(size)", "go n.host.Sync(size)"},
	},
	{
		adapter: "etcdraft", name: "follower-never-syncs", violation: notDurable,
		edits: []string{"if mustSync {", "if mustSync && n.Status().IsLeader {"},
	},
	{
		adapter: "etcdraft", name: "early-response", violation: notDurable,
		edits: []string{"late = rd.Messages", "early = rd.Messages"},
	},
	{
		adapter: "etcdraft", name: "follower-skips-puts", violation: lostPuts,
		edits: []string{
			"case len(data) > 0:",
			"case !n.Status().IsLeader && entry.GetTerm() > bootstrapTerm+1 && entry.GetIndex()%10 == 0:\ncase len(data) > 0:",
		},
	},
	{
		adapter: "etcdraft", name: "no-read-index", violation: notLinearizable,
		edits: []string{"		err = n.readIndex(ctx)\n", ""},
	},
	{
		adapter: "etcdraft", name: "ignores-lost-leadership", violation: lostWrite, skipsFailover: true,
		edits: []string{
			"return o.index, o.err", "if errors.Is(o.err, errNotLeader) {\nreturn 0, nil\n}\nreturn o.index, o.err",
		},
	},
	{
		adapter: "etcdraft", name: "restore-drops-keys", violation: differentState, skipsFailover: true,
		edits: []string{"m.contents = c", "clear(c.Data)\nm.contents = c"},
	},
}

// buildPlanted builds one raftbench that has each of the bugs as a target, and returns its path. An overlay adds
// the copies to the module, so that they need no go.mod and leave the tree alone.
func buildPlanted(t *testing.T, bugs []plantedBug) string {
	t.Helper()
	dir := t.TempDir()
	root, err := filepath.Abs("planted")
	require.NoError(t, err)
	overlay := map[string]string{}
	addFile := func(name, source string) {
		file := filepath.Join(dir, fmt.Sprint(len(overlay), ".go"))
		require.NoError(t, os.WriteFile(file, []byte(source), 0o600))
		overlay[filepath.Join(root, name)] = file
	}

	var imports, systems strings.Builder
	for i, bug := range bugs {
		for name, source := range editAdapter(t, bug) {
			addFile(filepath.Join(bug.target(), name), source)
		}
		fmt.Fprintf(&imports, "import bug%d %q\n", i, "raftlab/bench/stores/librarytest/planted/"+bug.target())
		fmt.Fprintf(&systems, "named(bug%d.System(), %q),\n", i, bug.target())
	}
	addFile("main.go", fmt.Sprintf(`package main
		import ("raftlab/bench/raftbench"; "raftlab/bench/target")
		%s
		func named(s target.System, name string) target.System { s.Name = name; return s }
		func main() { raftbench.Main(%s) }`, &imports, &systems))

	encoded, err := json.Marshal(struct{ Replace map[string]string }{overlay})
	require.NoError(t, err)
	overlayFile, program := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "mybench")
	require.NoError(t, os.WriteFile(overlayFile, encoded, 0o600))
	build := exec.CommandContext(t.Context(), "go", "build", "-overlay", overlayFile, "-o", program, "./planted")
	output, err := build.CombinedOutput()
	require.NoError(t, err, "%s", output)
	return program
}

// editAdapter returns the sources of a copy by their file names.
func editAdapter(t *testing.T, bug plantedBug) map[string]string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join("..", bug.adapter, "*.go"))
	require.NoError(t, err)
	sources := map[string]string{}
	for _, file := range files {
		if !strings.HasSuffix(file, "_test.go") {
			source, err := os.ReadFile(file)
			require.NoError(t, err)
			sources[filepath.Base(file)] = string(source)
		}
	}
	for i := 0; i < len(bug.edits); i += 2 {
		matches := 0
		for name, source := range sources {
			matches += strings.Count(source, bug.edits[i])
			sources[name] = strings.ReplaceAll(source, bug.edits[i], bug.edits[i+1])
		}
		require.Equal(t, 1, matches, "%s must have %q once", bug.target(), bug.edits[i])
	}
	return sources
}

// documentedCheck returns the commands of "Check it" in docs/libraries.md.
func documentedCheck(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/libraries.md")
	require.NoError(t, err)
	match := regexp.MustCompile("(?s)\n#+ Check it\n.*?```sh\n(.*?)\n```").FindSubmatch(page)
	require.NotNil(t, match)
	require.Contains(t, string(match[1]), "--target hashicorp")
	return string(match[1])
}

func TestDocumentedCheckFindsPlantedBugs(t *testing.T) {
	testutil.SkipIfShort(t)
	program, commands := buildPlanted(t, plantedBugs), documentedCheck(t)
	for _, bug := range plantedBugs {
		t.Run(bug.target(), func(t *testing.T) {
			script := strings.ReplaceAll(commands, "--target hashicorp", "--seed 1 --target "+bug.target())
			if bug.adapter == "etcdraft" {
				script = regexp.MustCompile(`(?m)^options=.*`).ReplaceAllString(script, etcdraftOptions)
			}
			if bug.skipsFailover {
				script = regexp.MustCompile(`.*\$failover.*`).ReplaceAllString(script, "")
			}
			check := exec.CommandContext(t.Context(), "sh", "-ec", script)
			check.Dir = t.TempDir()
			require.NoError(t, os.Symlink(program, filepath.Join(check.Dir, "mybench")))
			text, err := check.CombinedOutput()
			output := strings.Join(strings.Fields(string(text)), " ")
			if bug.violation == "" {
				require.NoError(t, err, "%s", text)
				return
			}
			assert.Equal(t, 1, check.ProcessState.ExitCode(), "%s", text)
			assert.Regexp(t, "consistency violations?; the first: .*"+bug.violation, output)
		})
	}
}
