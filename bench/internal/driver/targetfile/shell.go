package targetfile

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"syscall"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/placeholder"
	"raftlab/bench/internal/driver/service"
	"raftlab/bench/internal/subprocess"
	"raftlab/bench/target"
	"raftlab/internal/cli"
)

const (
	shell = "/bin/sh"
	// scriptVariable is the environment variable that passes a script to the shell. Every user of the
	// machine could read it as an argument, and a file would outlast a run that is killed.
	scriptVariable = "RAFTBENCH_SCRIPT"
	// runScript is the command that runs the script, whose programs do not inherit the variable.
	runScript = `eval "unset ` + scriptVariable + `; $` + scriptVariable + `"`
)

// guard kills everything that a script has started once its standard input is closed, which happens
// when the script exits, and when this program does, even by SIGKILL. The kernel would kill only the
// direct child. The guard closes its other descriptors, so that it is not mistaken for a daemon.
// It ignores SIGHUP, with which the kernel wakes a suspended process group that has lost its parent.
const guard = `exec 4<&0 </dev/null; trap '' HUP
(read -r _ <&4 || kill -KILL 0) >&- 2>&- 3>&- &
exec 4<&-; trap - HUP
`

// script prepares a script of the file to run in the node's directory. All of its output goes to the
// standard error, the end of which explains a failure.
func (n *node) script(text service.Text) (string, error) {
	s := script{isServer: slices.Contains(n.config.commands(), text)}
	s.text = placeholder.ReplaceForShell(text.Value, func(name string) string {
		if name == "peers" { // one word, whatever its entries contain
			return s.refer(name, n.lookup(name))
		}
		return n.substitute(placeholder.Of(name), s.refer)
	})
	body, err := s.render()
	if err != nil {
		return "", target.Permanent(n.file.usageError(text.Errorf("%w", err)))
	}
	return guard + "exec >&2; cd " + cli.ShellQuote(n.nodeDir(n.id)) + "\n" + body, nil
}

// environment returns the variables that the shell gets in addition to the minimal ones, in order
// to run a script.
func (n *node) environment(text service.Text) ([]string, error) {
	env := slices.Clone(n.variables)
	for _, name := range slices.Sorted(maps.Keys(n.config.Environment)) {
		env = append(env, name+"="+n.expand(n.config.Environment[name]))
	}
	script, err := n.script(text)
	return append(env, scriptVariable+"="+script), err
}

// server says how to run the node with a command.
func (n *node) server(command service.Text) (cluster.Server, error) {
	env, err := n.environment(command)
	return cluster.Server{
		Addr:    n.endpoint(),
		Bin:     shell,
		Args:    []string{"-ec", runScript},
		Env:     env,
		Secrets: n.file.secrets,
	}, err
}

// run runs a script to its end and returns its output. It leaves no process behind.
func (n *node) run(ctx context.Context, script service.Text) (string, error) {
	env, err := n.environment(script)
	if err != nil {
		return "", err
	}
	cmd := cluster.Command(ctx, shell, "-ec", runScript)
	cmd.Env = append(cmd.Env, env...)
	cmd.SysProcAttr = subprocess.Attributes()
	cmd.Cancel = func() error { return subprocess.SignalGroups(syscall.SIGKILL, cmd.Process.Pid) }
	cmd.WaitDelay = time.Second
	if _, err := cmd.StdinPipe(); err != nil { // for the guard; Wait closes it
		return "", err
	}
	output, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, n.abbreviate(string(output)))
	}
	return string(output), err
}

// abbreviate quotes the end of a program's output on one line, without secrets.
func (n *node) abbreviate(output string) string {
	const maxLength = 400
	output = strings.Join(strings.Fields(n.file.redactor().Redact(output)), " ")
	if len(output) > maxLength {
		output = "..." + output[len(output)-maxLength:]
	}
	return fmt.Sprintf("%q", output)
}
