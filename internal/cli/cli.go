// Package cli holds what the command lines of raftkv and raftbench have in common: exit codes,
// usage errors, help texts, shell completion, signal handling and TLS flags.
//
// A program builds a tree of cobra commands and passes it to [Run].
package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/internal/printable"
	"raftlab/internal/process"
	"raftlab/kv/setting"
)

// Exit codes that both programs use. Scripts depend on them.
const (
	ExitOK          = 0
	ExitFailure     = 1
	ExitUsage       = 2
	ExitInterrupted = 130
)

// ExitError is an error that makes the program exit with a specific code.
type ExitError struct {
	Code int   // the exit code
	Err  error // the error to print
}

func (e *ExitError) Error() string { return e.Err.Error() }
func (e *ExitError) Unwrap() error { return e.Err }

// Usagef returns an ExitError with the code ExitUsage, for an invalid command line.
func Usagef(format string, args ...any) error {
	return &ExitError{Code: ExitUsage, Err: fmt.Errorf(format, args...)}
}

// Run executes a command line and returns the exit code. If the command fails, Run prints the error
// to stderr on a single line, without control characters. An [ExitError] carries its own code, a
// [setting.Error] is a usage error, and exitCode chooses the code for all other errors.
func Run(
	ctx context.Context, root *cobra.Command, args []string,
	stdin io.Reader, stdout, stderr io.Writer, exitCode func(error) int,
) int {
	root.SilenceErrors = true
	root.SilenceUsage = true
	var helpErr error // cobra's help functions cannot return one
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if helpErr = checkCommand(cmd, cmd.Flags().Args()); helpErr == nil {
			printHelp(cmd)
		}
	})
	root.SetFlagErrorFunc(flagError)
	wrapCommands(root, exitCode)
	checkHelpTopics(root)
	addVersionFlag(root)
	root.SetArgs(append([]string{}, args...)) // for nil, cobra would read os.Args
	root.SetIn(stdin)
	root.SetOut(stdout)
	root.SetErr(stderr)
	err := root.ExecuteContext(ctx)
	if err == nil {
		err = helpErr
	}
	if err == nil {
		return ExitOK
	}
	code := ExitUsage // cobra's own errors
	if exit, ok := errors.AsType[*ExitError](err); ok {
		code = exit.Code
	}
	text := printable.Line(strings.ReplaceAll(err.Error(), "\n", "; "))
	if code == ExitInterrupted {
		text = "interrupted"
	}
	_, _ = fmt.Fprintf(stderr, "%s: %s\n", root.Name(), text)
	return code
}

// wrapCommands wraps cmd and its subcommands so that invalid arguments and unknown commands become
// usage errors, and every other error becomes an ExitError.
func wrapCommands(cmd *cobra.Command, exitCode func(error) int) {
	for _, sub := range cmd.Commands() {
		wrapCommands(sub, exitCode)
	}
	for _, flags := range []*pflag.FlagSet{cmd.Flags(), cmd.PersistentFlags()} {
		flags.VisitAll(widenDuration)
		flags.VisitAll(func(flag *pflag.Flag) { completeValues(cmd, flag) })
	}
	if cmd.HasSubCommands() {
		cmd.Args = cobra.ArbitraryArgs
		cmd.RunE = runGroup
		return
	}
	if cmd.Name() == versionName {
		cmd.Example = "  " + cmd.CommandPath() // depends on the name of the program
	}
	check := cmd.Args
	run := cmd.RunE
	if check == nil {
		check = cobra.NoArgs
	}
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return cmp.Or(NoAddress(cmd, args), Usagef("%w; usage: %s", err, cmd.UseLine()))
		}
		return nil
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		err := run(cmd, args)
		if _, hasCode := errors.AsType[*ExitError](err); err == nil || hasCode {
			return err
		}
		if _, isSetting := errors.AsType[*setting.Error](err); isSetting {
			return &ExitError{Code: ExitUsage, Err: err}
		}
		return &ExitError{Code: exitCode(err), Err: err}
	}
}

// widenDuration makes a flag of pflag's own duration type accept what a setting does.
func widenDuration(flag *pflag.Flag) {
	if flag.Value.Type() == "duration" {
		flag.Value = durationValue{flag.Value}
	}
}

type durationValue struct{ pflag.Value }

func (v durationValue) Set(text string) error {
	d, err := setting.ParseDuration(text)
	if err != nil {
		return err
	}
	return v.Value.Set(d.String())
}

// checkCommand returns an error if cmd has subcommands, and yet the arguments after it name none.
func checkCommand(cmd *cobra.Command, args []string) error {
	if len(args) == 0 || !cmd.HasSubCommands() {
		return nil
	}
	if err := NoAddress(cmd, args[:1]); err != nil {
		return err
	}
	if hint := didYouMeanCommand(args[0], cmd); hint != "" {
		return Usagef("unknown command %q%s", args[0], hint)
	}
	return Usagef("unknown command %q; %s --help lists the commands", args[0], cmd.CommandPath())
}

// runGroup runs a command that only has subcommands.
func runGroup(cmd *cobra.Command, args []string) error {
	if err := checkCommand(cmd, args); err != nil {
		return err
	}
	cmd.SetOut(cmd.ErrOrStderr())
	return errors.Join(Usagef("a command is required"), cmd.Help())
}

// flagError turns an error from parsing flags into a usage error that names the flag, the value and
// what was expected.
func flagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		return unknownFlagError(cmd, unknown)
	}
	value, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return Usagef("%w; see %s --help", err, cmd.CommandPath())
	}
	if kind, known := flagKinds[value.GetFlag().Value.Type()]; known {
		if strings.Contains(value.GetValue(), "@") { // don't echo the password in user:password@host
			return Usagef("%s is not %s", value.GetFlag().Name, kind)
		}
		return Usagef("%s=%q is not %s", value.GetFlag().Name, value.GetValue(), kind)
	}
	return Usagef("%w", value.Unwrap()) // our own flag types already name the flag
}

// unknownFlagError suggests a similar flag, if cmd has one.
func unknownFlagError(cmd *cobra.Command, unknown *pflag.NotExistError) error {
	typed := "--" + unknown.GetSpecifiedName()
	if shorthands := unknown.GetSpecifiedShortnames(); shorthands != "" {
		// This is often a long flag with one dash, as Go's flag package accepts.
		name, _, _ := strings.Cut(shorthands, "=")
		typed = "-" + name
	}
	return UnknownFlag(cmd, typed)
}

// UnknownFlag returns the usage error for a flag that cmd lacks, which is given with its dashes.
func UnknownFlag(cmd *cobra.Command, typed string) error {
	name := strings.TrimLeft(typed, "-")
	if hint := didYouMeanFlag(setting.NameOf(name), cmd.Flags()); hint != "" {
		return Usagef("unknown flag %s%s", typed, hint)
	}
	return Usagef("unknown flag %s; see %s --help", typed, cmd.CommandPath())
}

// flagKinds describes the valid values of pflag's built-in types.
var flagKinds = map[string]string{
	"bool":        "true or false",
	"duration":    "a duration such as 500ms or 2s",
	"int":         "a whole number",
	"uint32":      "a whole number from 0 to 4294967295",
	"uint64":      "a whole number from 0 to 18446744073709551615",
	"stringSlice": "a comma-separated list",
}

const versionName = "version"

// VersionCommand returns a command that prints the program's build. format points to the value of a
// [FormatFlag].
func VersionCommand(format *string) *cobra.Command {
	return &cobra.Command{
		Use:   versionName,
		Short: "Print the version and the commit of this program",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return printVersion(cmd, *format)
		},
	}
}

// addVersionFlag makes --version another way to run the version command of root, if it has one.
// Cobra's own flag would ignore the output format.
func addVersionFlag(root *cobra.Command) {
	version, _, err := root.Find([]string{versionName})
	if err != nil || version == root {
		return
	}
	isSet := root.Flags().Bool(versionName, false, "print the version and exit")
	run := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *isSet && len(args) == 0 {
			return version.RunE(cmd, nil)
		}
		return run(cmd, args)
	}
}

func printVersion(cmd *cobra.Command, format string) error {
	build := process.CurrentBuild()
	if format == "json" {
		return json.NewEncoder(cmd.OutOrStdout()).Encode(build)
	}
	_, err := fmt.Fprintln(cmd.OutOrStdout(), cmd.Root().Name(), build.Label(), build.Go)
	return err
}

// FormatFlag adds a flag that selects an output format: text, which is the default, or json.
func FormatFlag(flags *pflag.FlagSet, format *string, name, short, usage string) {
	*format = "text"
	flags.FuncP(name, short, usage+" (default: text)", func(s string) error {
		if s != "text" && s != "json" {
			return fmt.Errorf("%s=%q is not one of text, json", name, s)
		}
		*format = s
		return nil
	})
}

// SettingFlag adds a flag that assigns its value to a setting.
func SettingFlag(flags *pflag.FlagSet, s setting.Setting) {
	usage := s.Usage
	if s.Source != "" {
		usage += " [" + s.Source + "]"
	}
	flag := flags.VarPF(s, s.Name, "", usage)
	if s.Type() == "bool" {
		flag.NoOptDefVal = "true" // --insecure needs no value
	}
}
