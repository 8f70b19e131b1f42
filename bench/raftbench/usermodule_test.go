package raftbench

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/internal/printable"
)

// userModule is the directory of a Go module that imports raftlab.
type userModule struct {
	t          *testing.T
	dir        string
	repository string // root of raftlab
}

func newUserModule(t *testing.T) *userModule {
	repository, err := filepath.Abs("../..")
	require.NoError(t, err)
	return &userModule{t: t, dir: t.TempDir(), repository: repository}
}

func (m *userModule) write(name, content string) {
	m.t.Helper()
	require.NoError(m.t, os.WriteFile(filepath.Join(m.dir, name), []byte(content), 0o600))
}

// run runs documented commands line by line, and returns the output of the last line.
func (m *userModule) run(commands string) string {
	m.t.Helper()
	commands = strings.ReplaceAll(commands, "/path/to/raftlab", printable.ShellQuote(m.repository))
	var out []byte
	for line := range strings.SplitSeq(commands, "\n") {
		cmd := exec.CommandContext(m.t.Context(), "sh", "-c", line)
		cmd.Dir = m.dir
		// Without the flags of this build, such as -trimpath, all packages would be compiled again.
		cmd.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -buildvcs=false")

		var err error
		out, err = cmd.CombinedOutput()
		require.NoError(m.t, err, "$ %s\n%s", line, out)
		m.t.Logf("$ %s\n%s", line, out)
	}
	return string(out)
}
