package raftbench

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/cli"
	"raftlab/internal/wrap"
	"raftlab/kv/setting"
)

func newShowCommand(targets *driver.Registry) *cobra.Command {
	var showSettings bool
	cmd := &cobra.Command{
		Use:   "show NAME|FILE",
		Short: "Print an experiment or a preset, or list settings",
		Long: "Print the YAML of an experiment or a preset, which is a good starting point for writing your own. " +
			"If you pass a file, show validates it.\n\n" +
			"With --fields, list every setting that experiments, --set and --vary can use, " +
			"along with its type, default value and description. If you name another store, list only its settings.",
		Example: `  # Print the YAML of the failover experiment.
  raftbench show failover

  # Print a preset, to adapt it to your own hosts.
  raftbench show three-zones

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
				return cli.Usagef(`show requires an experiment, a preset or --fields; "list" prints the built-in ones`)
			}
			source, err := experiment.Source(args[0], targets)
			if err != nil {
				return err
			}
			_, err = strings.NewReplacer("\r\n", "\n", "\r", "\n").WriteString(out, string(source))
			return err
		},
		ValidArgsFunction: completeNames(slices.Concat(experiment.Names(), experiment.PresetNames())),
	}
	cmd.Flags().BoolVar(&showSettings, "fields", false, "list settings with their types and defaults")
	return cmd
}

// listTargetSettings lists the settings of a store that this program has added, or that a preset runs.
func listTargetSettings(out io.Writer, name string, targets *driver.Registry) error {
	system := targets.Lookup(name)
	if slices.Contains(experiment.PresetNames(), name) {
		preset, _ := experiment.LoadPreset(name, targets) // without its target, it has no settings
		standIn := targets.Lookup(preset.Settings[param.Target.Name])
		if system != nil && standIn != nil && standIn != system {
			_, _ = fmt.Fprintf(out, "These are the settings of --target %s, %s.\n"+
				"For those of --preset %[1]s, run \"show %[3]s --fields\".\n\n", name, system.Usage, standIn.Name)
		}
		system = cmp.Or(system, standIn)
	}
	if system == nil || system.Kind == driver.Raftkv {
		return cli.Usagef(`%q is not another store of this program; "show --fields" lists all settings`, name)
	}
	if system.Settings == nil {
		_, err := fmt.Fprintf(out, "target=%s lists no settings of its own.\n", system.Name)
		return err
	}
	return listSettings(out, setting.List(system.Settings))
}

func listSettings(out io.Writer, settings []setting.Setting) error {
	table := newTable(out)
	width := wrap.Width(out)
	for _, s := range settings {
		if s.AffectsGuarantee {
			s.Usage += " (affects a guarantee)"
		}
		value := s.String()
		if s.Name == param.Cores.Name { // only a simulation has its default, which the usage states
			value = ""
		}
		if width == 0 {
			_, _ = fmt.Fprintf(table, "%s\t%s\t%s\t%s\n", s.Name, s.Type(), value, s.Usage)
			continue
		}
		// On a terminal, three columns would leave too little room for the usage.
		heading := wrap.Lines(fmt.Sprintf("%s=%s (%s)", s.Name, value, s.Type()), width)
		_, _ = fmt.Fprintf(table, "%s\n%s\n", heading, wrap.Text("    ", s.Usage, width))
	}
	return table.Flush()
}
