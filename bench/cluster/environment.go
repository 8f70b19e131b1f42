package cluster

import (
	"context"
	"os"
	"os/exec"
	"slices"
	"strings"
)

// inheritedVariables are the only variables that servers take from this process. Any other one could point a server at
// somebody's real data (ETCD_WAL_DIR), send its traffic elsewhere (HTTPS_PROXY), or change its speed (GOGC) without a
// trace in the report. GORACE and GOCOVERDIR affect only programs that were built with -race or -cover.
var inheritedVariables = []string{"PATH", "HOME", "TMPDIR", "GORACE", "GOCOVERDIR"}

// runtimeVariables tune the Go runtime. They hold no secrets.
var runtimeVariables = []string{"GOGC", "GOMAXPROCS", "GOMEMLIMIT", "GODEBUG"}

// Command is like [exec.CommandContext], but the program gets the minimal environment of a server: PATH, HOME, TMPDIR,
// GORACE and GOCOVERDIR, if they are set. Use it to run a server's program for something else, such as --version.
func Command(ctx context.Context, bin string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, bin, args...) //nolint:gosec // the server that the user named
	cmd.Env = lookUp(inheritedVariables)
	return cmd
}

// WithheldVariables returns the variables of this process that tune the Go runtime, as NAME=VALUE. Whoever set them
// may expect servers to get them, and they don't.
func WithheldVariables() []string { return lookUp(runtimeVariables) }

// lookUp returns NAME=VALUE for each variable that is set. The result is never nil, which exec.Cmd takes for "all".
func lookUp(names []string) []string {
	variables := []string{}
	for _, name := range names {
		if value := os.Getenv(name); value != "" {
			variables = append(variables, name+"="+value)
		}
	}
	return variables
}

// Environment returns the environment that the process was started with, for the record of a run, or nil if something
// else started it. A variable that may hold a secret appears as NAME, and the others as NAME=VALUE.
func (p *Process) Environment() []string {
	if p.cmd == nil {
		return nil
	}
	var variables []string
	for _, variable := range p.cmd.Env {
		name, _, _ := strings.Cut(variable, "=")
		if !slices.Contains(inheritedVariables, name) && !slices.Contains(runtimeVariables, name) {
			variable = name
		}
		variables = append(variables, variable)
	}
	return variables
}

// Environment returns [Process.Environment] of the node, or nil if the node is not a child of this process.
func (n *Node) Environment() []string {
	if n.child == nil {
		return nil
	}
	return n.child.Environment()
}
