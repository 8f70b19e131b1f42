// Package cli runs the command lines of raftkv and raftbench. Both refuse
// wrong usage in the same words and end with the same exit codes.
package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime/pprof"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/internal/process"
	"raftlab/kv/setting"
)

// Exit codes. Scripts depend on them.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitUsage       = 2
	ExitInterrupted = 130
)

// ExitError ends the program with a code.
type ExitError struct {
	Code int
	Err  error
}

func (e *ExitError) Error() string { return e.Err.Error() }
func (e *ExitError) Unwrap() error { return e.Err }

// Usagef returns an ExitError about the words that the user typed.
func Usagef(format string, args ...any) error {
	return &ExitError{ExitUsage, fmt.Errorf(format, args...)}
}

// SignalContext returns a context that ends with SIGINT, SIGTERM, SIGHUP or SIGQUIT, so that the program can clean up.
// SIGQUIT also prints the stacks of all goroutines, as it does in any Go program. SIGHUP stays ignored under nohup.
//
// A second signal kills the program, but only from one second after the first: timeout(1) signals twice, first its
// child and then the whole process group. SIGHUP never kills, because a closing terminal and its shell both send it.
func SignalContext() context.Context {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // this one outlasts signal.Stop
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		first := <-signals
		time.AfterFunc(time.Second, func() { signal.Stop(signals) })
		if first == syscall.SIGQUIT {
			_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // 2 is the format of a panic
		}
		cancel()
	}()
	return ctx
}

// IgnoreSIGPIPE keeps the process alive when stdout or stderr loses its reader.
// By default the next write ends it.
func IgnoreSIGPIPE() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }

// Run executes a command line and returns the exit code. It prints an error on one
// line. exitCode classifies errors of commands, except ExitError and setting.Error.
func Run(
	ctx context.Context, root *cobra.Command, args []string,
	stdin io.Reader, stdout, stderr io.Writer, exitCode func(error) int,
) int {
	root.SilenceErrors, root.SilenceUsage = true, true
	root.CompletionOptions.HiddenDefaultCmd = true
	root.SetFlagErrorFunc(flagError)
	wrapCommands(root, exitCode)
	root.SetArgs(args)
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return ExitOK
	}
	code := ExitUsage // cobra's own errors
	if exit, ok := errors.AsType[*ExitError](err); ok {
		code = exit.Code
	}
	text := strings.ReplaceAll(err.Error(), "\n", "; ")
	if code == ExitInterrupted {
		text = "interrupted"
	}
	_, _ = fmt.Fprintf(stderr, "%s: %s\n", root.Name(), text)
	return code
}

// wrapCommands makes wrong arguments and unknown commands usage errors, and each error of
// a command an ExitError.
func wrapCommands(cmd *cobra.Command, exitCode func(error) int) {
	for _, sub := range cmd.Commands() {
		wrapCommands(sub, exitCode)
	}
	if cmd.HasSubCommands() {
		cmd.SuggestionsMinimumDistance = 2
		cmd.Args, cmd.RunE = cobra.ArbitraryArgs, runGroup
		return
	}
	check, run := cmd.Args, cmd.RunE
	if check == nil {
		check = cobra.NoArgs
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return Usagef("%w; usage: %s", err, cmd.UseLine())
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if _, has := errors.AsType[*ExitError](err); err == nil || has {
			return err
		}
		if _, wrong := errors.AsType[*setting.Error](err); wrong {
			return &ExitError{ExitUsage, err}
		}
		return &ExitError{exitCode(err), err}
	}
}

// runGroup runs a command that only has subcommands.
func runGroup(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		if near := cmd.SuggestionsFor(args[0]); len(near) > 0 {
			return Usagef("unknown command %q (did you mean %s?)", args[0], strings.Join(near, ", "))
		}
		return Usagef("unknown command %q; %s --help lists them", args[0], cmd.CommandPath())
	}
	cmd.SetOut(cmd.ErrOrStderr())
	return errors.Join(Usagef("which command?"), cmd.Help())
}

// flagError says in plain words why a flag is wrong.
func flagError(cmd *cobra.Command, err error) error {
	value, bad := errors.AsType[*pflag.InvalidValueError](err)
	if !bad {
		return Usagef("%w; see %s --help", err, cmd.CommandPath())
	}
	if kind, known := flagKinds[value.GetFlag().Value.Type()]; known {
		if strings.Contains(value.GetValue(), "@") { // user:password@host
			return Usagef("%s is not %s", value.GetFlag().Name, kind)
		}
		return Usagef("%s %q is not %s", value.GetFlag().Name, value.GetValue(), kind)
	}
	return Usagef("%w", value.Unwrap()) // of a type of ours, which names the flag itself
}

// flagKinds describes the types of pflag.
var flagKinds = map[string]string{
	"bool":        "true or false",
	"duration":    "a duration such as 500ms or 2s",
	"int":         "a whole number",
	"uint32":      "a whole number from 0 to 4294967295",
	"uint64":      "a whole number from 0 to 18446744073709551615",
	"stringSlice": "a comma-separated list",
}

// VersionCommand returns the command that prints the program's build in a format of
// FormatFlag.
func VersionCommand(format *string) *cobra.Command {
	return &cobra.Command{
		Use: "version", Short: "Tell the commit this program was built from", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			build := process.CurrentBuild()
			if *format == "json" {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(build)
			}
			_, err := fmt.Fprintf(cmd.OutOrStdout(), "%s commit %s dirty %s %s\n", cmd.Root().Name(), build.Commit, build.Dirty,
				build.Go)
			return err
		},
	}
}

// FormatFlag adds a flag that is text, the default, or json.
func FormatFlag(flags *pflag.FlagSet, format *string, name, short, usage string) {
	*format = "text"
	flags.FuncP(name, short, usage+` (default "text")`, func(s string) error {
		if s != "text" && s != "json" {
			return fmt.Errorf("%s %q is not one of text, json", name, s)
		}
		*format = s
		return nil
	})
}
