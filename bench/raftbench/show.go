package raftbench

import (
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"raftlab/bench/internal/experiment"
	"raftlab/internal/cli"
)

func newShowCommand() *cobra.Command {
	var showSettings bool
	cmd := &cobra.Command{
		Use:   "show NAME|FILE",
		Short: "Print the YAML of an experiment, or list all settings",
		Long: "Print the YAML of an experiment, which is a good starting point for writing your own.\n\n" +
			"With --fields, list every setting that experiments, --set and --vary can use, " +
			"along with its type, default value and description.",
		Example: `  # Print the YAML of the failover experiment.
  raftbench show failover

  # List all settings.
  raftbench show --fields`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if showSettings {
				return listSettings(cmd.OutOrStdout())
			}
			if len(args) == 0 {
				return cli.Usagef(`show requires an experiment or --fields; "list" prints the built-in experiments`)
			}
			e, err := experiment.Load(args[0])
			if err != nil {
				return err
			}
			_, err = io.WriteString(cmd.OutOrStdout(), e.Source)
			return err
		},
	}
	cmd.Flags().BoolVar(&showSettings, "fields", false, "list all settings with their types and defaults")
	return cmd
}

func listSettings(out io.Writer) error {
	table := newTable(out)
	defaults := experiment.DefaultSettings()
	for _, s := range defaults.All() {
		_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", s.Name, s.Type(), s.String(), s.Usage)
	}
	return table.Flush()
}
