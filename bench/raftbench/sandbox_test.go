package raftbench

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
)

// sandbox runs the commands of a document in a temporary directory.
type sandbox struct {
	t     *testing.T
	dir   string
	env   []string
	ports *strings.Replacer           // from documented addresses to free ones
	nodes map[string]*cluster.Process // by the value of --addr
}

func newSandbox(t *testing.T) *sandbox {
	var replacements []string
	for id := 1; id <= 4; id++ {
		// These are the client, debug and HTTP ports.
		for _, format := range []string{"127.0.0.1:2100%d", "127.0.0.1:2300%d", "127.0.0.1:2400%d"} {
			replacements = append(replacements, fmt.Sprintf(format, id), cluster.FreeAddress())
		}
	}
	s := &sandbox{
		t:     t,
		dir:   t.TempDir(),
		env:   append(os.Environ(), "PATH="+binDir+":"+os.Getenv("PATH")),
		ports: strings.NewReplacer(replacements...),
		nodes: make(map[string]*cluster.Process),
	}
	require.NoError(t, os.Symlink(binDir, filepath.Join(s.dir, "bin")))

	root, err := filepath.Abs("../..")
	require.NoError(t, err)
	s.env = append(s.env, "REPOSITORY="+root)
	reference := filepath.Join("profiles", "reference")
	require.NoError(t, os.CopyFS(filepath.Join(s.dir, reference), os.DirFS(filepath.Join(root, reference))))
	return s
}

// inRepository makes a go command that needs the module run in the repository, while its files stay
// in the sandbox.
var inRepository = strings.NewReplacer(
	"go test ", `go test -C "$REPOSITORY" -o "$PWD/" `,
	"go tool benchstat ", `go tool -C "$REPOSITORY" benchstat `,
	" profiles/", ` "$PWD"/profiles/`,
)

// shorten returns a form of a documented command that measures only briefly.
func shorten(line string) string {
	switch {
	case strings.HasPrefix(line, "bin/raftbench run "):
		return line + " --duration 500ms --repetitions 1"
	case strings.HasPrefix(line, "go test "):
		return strings.Replace(line, " -bench ", " -short -benchtime 1x -bench ", 1)
	}
	return line
}

// failureSigns are printed by commands that exit with code 0 although they have no result.
var failureSigns = []string{
	"matched no samples", // pprof
	`"code":"`,           // curl
	"± ∞",                // benchstat
	"\nFAIL",             // go test in a pipeline
}

// command returns a command that runs a shell script in the sandbox, with additional environment
// variables.
func (s *sandbox) command(ctx context.Context, script string, env ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "sh", "-c", script)
	cmd.Dir = s.dir
	cmd.Env = slices.Concat(s.env, env)
	return cmd
}

// execute runs one line of a document in its shortened form, which must succeed and print something.
func (s *sandbox) execute(line string) {
	s.t.Helper()
	line = shorten(s.ports.Replace(line))
	if strings.HasPrefix(line, "go ") {
		line = inRepository.Replace(line)
	}
	if variable, ok := strings.CutPrefix(line, "export "); ok {
		s.env = append(s.env, variable)
		return
	}
	if strings.HasPrefix(line, "bin/raftkv serve ") {
		s.serve(line)
		return
	}

	// If the leader is starved of CPU for one second, it is deposed and the outcome of a write may be
	// unknown.
	retry(s.t, func(try *attempt) {
		ctx, cancel := context.WithTimeout(s.t.Context(), 2*time.Minute)
		defer cancel()
		out, err := s.command(ctx, line).CombinedOutput()
		if _, file, redirected := strings.Cut(line, " > "); redirected && err == nil {
			out, err = os.ReadFile(filepath.Join(s.dir, file))
		}
		printedError := slices.ContainsFunc(failureSigns, func(sign string) bool { return bytes.Contains(out, []byte(sign)) })
		if err != nil || len(out) == 0 || printedError {
			try.Errorf("$ %s\n%s%v", line, out, err)
			return
		}
		s.t.Logf("$ %s\n%s", line, out)
	})
}

// checkFlags checks that the flags of a raftkv or raftbench command exist. It runs the command with
// --help, which still rejects unknown flags. Other commands are ignored.
func (s *sandbox) checkFlags(line string) {
	s.t.Helper()
	line, _, _ = strings.Cut(line, " # ") // the comment would swallow --help
	if !strings.Contains(line, "raftkv ") && !strings.Contains(line, "raftbench ") {
		return
	}
	if _, inPod, ok := strings.Cut(line, " -- /raftkv "); ok {
		inPod, _, _ = strings.Cut(inPod, " | ")
		line = "raftkv " + inPod
	}
	// Some lines use $ID, which an earlier line sets.
	out, err := s.command(s.t.Context(), strings.ReplaceAll(line, "\n", " ")+" --help", "ID=1").CombinedOutput()
	assert.NoError(s.t, err, "$ %s\n%s", line, out)
}

// serve starts a node that runs until the test ends. If its address is already in use, the document
// is starting a new cluster, so all nodes of the previous one are killed first.
func (s *sandbox) serve(line string) {
	s.t.Helper()
	args := append(strings.Fields(line)[1:], "--exit-with-stdin")
	addr := args[slices.Index(args, "--addr")+1]
	if s.nodes[addr] != nil {
		for _, node := range s.nodes {
			require.NoError(s.t, node.Kill())
		}
		clear(s.nodes)
	}

	inSandbox := []string{"-c", `cd "$0" && exec bin/raftkv "$@"`, s.dir}
	node, err := cluster.StartProcess(s.t.Context(), "sh", append(inSandbox, args...)...)
	require.NoError(s.t, err, "$ %s", line)
	s.t.Cleanup(func() { _ = node.Kill() })
	s.nodes[addr] = node
	s.t.Logf("$ %s", line)
}
