package targetfile

import (
	"context"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/service"
	"raftlab/bench/internal/subprocess"
)

const shell = "/bin/sh"

// guard kills everything that a script has started once its standard input is closed, which happens
// when the script exits, and when this program does, even by SIGKILL. The kernel would kill only the
// direct child. The guard closes its other descriptors, so that it is not mistaken for a daemon.
// It ignores SIGHUP, with which the kernel wakes a suspended process group that has lost its parent.
const guard = `exec 4<&0 </dev/null; trap '' HUP
(read -r _ <&4 || kill -KILL 0) >&- 2>&- 3>&- &
exec 4<&-; trap - HUP
`

// finalServerCommand matches a last command that runs the server, with its continuation lines.
var finalServerCommand = regexp.MustCompile(`(?m)^\$\{bin\}(?:[^\n;&|]|\\\n)*\z`)

// serverScript returns the script that runs a node. The server replaces the shell, which not every
// shell does by itself, so that the process which raftbench watches is the server.
func (n *node) serverScript() string {
	return n.script(finalServerCommand.ReplaceAllString(strings.TrimSpace(n.config.Command.Value), "exec $0"))
}

// script prepares a script of the file to run in the node's directory. All of its output goes to the
// standard error, the end of which explains a failure.
func (n *node) script(text string) string {
	return guard + "exec >&2; cd " + quote(n.nodeDir(n.id)) + "\n" + n.expandScript(text)
}

// environment returns the variables that the node's scripts get in addition to the minimal ones.
func (n *node) environment() []string {
	env := slices.Clone(n.variables)
	for _, name := range slices.Sorted(maps.Keys(n.config.Environment)) {
		env = append(env, name+"="+n.expand(n.config.Environment[name]))
	}
	return env
}

// run runs a script to its end and returns its output. It leaves no process behind.
func (n *node) run(ctx context.Context, script service.Text) (string, error) {
	cmd := cluster.Command(ctx, shell, "-ec", n.script(script.Value))
	cmd.Env = append(cmd.Env, n.environment()...)
	cmd.SysProcAttr = subprocess.Attributes()
	cmd.Cancel = func() error { return subprocess.SignalGroups(syscall.SIGKILL, cmd.Process.Pid) }
	cmd.WaitDelay = time.Second
	if _, err := cmd.StdinPipe(); err != nil { // for the guard; Wait closes it
		return "", err
	}
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, abbreviate(string(output)))
	}
	return string(output), err
}

// abbreviate quotes the end of a program's output on one line.
func abbreviate(output string) string {
	const maxLength = 400
	output = strings.Join(strings.Fields(output), " ")
	if len(output) > maxLength {
		output = "..." + output[len(output)-maxLength:]
	}
	return fmt.Sprintf("%q", output)
}
