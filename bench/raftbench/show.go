package raftbench

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/driver/targetfile"
	"raftlab/bench/internal/experiment"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

func newShowCommand(targets *driver.Registry) *cobra.Command {
	var showSettings bool
	cmd := &cobra.Command{
		Use:   "show NAME|FILE",
		Short: "Print the YAML of an experiment or a target, or list settings",
		Long: "Print the YAML of an experiment or of a target, which is a good starting point for writing your own. " +
			"If you pass a file, show validates it without running any of the shell commands in it.\n\n" +
			"With --fields, list every setting that experiments, --set and --vary can use, " +
			"along with its type, default value and description. If you name a target, list only its settings.",
		Example: `  # Print the YAML of the failover experiment.
  raftbench show failover

  # Print the target file of etcd, and list its settings.
  raftbench show etcd
  raftbench show etcd --fields

  # List all settings.
  raftbench show --fields`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			out := cmd.OutOrStdout()
			switch {
			case showSettings && len(args) == 0:
				return listSettings(out, new(experiment.DefaultSettings(targets)).All())
			case showSettings:
				return listTargetSettings(out, args[0], targets)
			case len(args) == 0:
				return cli.Usagef(`show requires an experiment, a target or --fields; "list" prints the built-in ones`)
			}
			source, err := loadSource(args[0], targets)
			if err != nil {
				return err
			}
			_, err = io.WriteString(out, source)
			return err
		},
	}
	cmd.Flags().BoolVar(&showSettings, "fields", false, "list settings with their types and defaults")
	return cmd
}

// loadSource validates an experiment or a target file, and returns its text.
func loadSource(name string, targets *driver.Registry) (string, error) {
	if slices.Contains(targetfile.Names(), name) || targetfile.IsTargetFile(name) {
		file, err := targetfile.Load(name)
		if err != nil {
			return "", err
		}
		return file.Source, nil
	}
	e, err := experiment.Load(name, targets)
	if err != nil {
		return "", err
	}
	return e.Source, nil
}

// listTargetSettings lists the settings of a target file, or of a system that this program has added.
func listTargetSettings(out io.Writer, name string, targets *driver.Registry) error {
	system := targets.Lookup(name)
	if system == nil || system.IsRaftkv() {
		if !targetfile.IsPath(name) && !slices.Contains(targetfile.Names(), name) {
			return cli.Usagef(`%q is neither a target file nor one of %s; "show --fields" lists raftkv's settings`,
				name, strings.Join(targetfile.Names(), ", "))
		}
		file, err := targetfile.Load(name)
		if err != nil {
			return err
		}
		system = driver.FromSystem(file.System())
	}
	if system.Settings == nil {
		return nil
	}
	return listSettings(out, setting.List(system.Settings))
}

func listSettings(out io.Writer, settings []setting.Setting) error {
	table := newTable(out)
	for _, s := range settings {
		if s.AffectsGuarantee {
			s.Usage += " (affects a guarantee)"
		}
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", s.Name, s.Type(), s.String(), s.Usage)
	}
	return table.Flush()
}
