package raftbench

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// addPresetFlag gives a command --preset. It reads each file once, so that all experiments of the command
// get the same settings.
func addPresetFlag(cmd *cobra.Command, presets *[]request.Preset, targets *driver.Registry) {
	const usage = "apply the settings of the preset `NAME|FILE`; " + `"list" names the built-in presets. ` +
		"Repeat the flag to combine presets: a later one wins, and other flags win over all of them. " +
		"A preset's setting that has no effect is skipped"
	cmd.Flags().Func("preset", usage, func(name string) error {
		preset, err := experiment.LoadPreset(name, targets)
		if err != nil && strings.Contains(name, ",") { // other flags take lists
			return fmt.Errorf("%w; --preset takes no list, so repeat it to combine presets", err)
		}
		if err != nil {
			return err
		}
		*presets = append(*presets, preset)
		return nil
	})
	_ = cmd.RegisterFlagCompletionFunc("preset", completeNames(experiment.PresetNames())) // the flag exists
}

// completeNames lets a shell complete built-in names, or files if none of them matches.
func completeNames(names []string) cobra.CompletionFunc {
	return cobra.FixedCompletions(names, cobra.ShellCompDirectiveDefault)
}

// applyClusterPresets applies presets to the configuration of the cluster command, which already has the
// values of its flags. It returns what became of their settings.
func applyClusterPresets(cfg *cluster.Config, list []request.Preset, flags *pflag.FlagSet) (experiment.Presets, error) {
	var given []string
	flags.Visit(func(flag *pflag.Flag) { given = append(given, flag.Name) })
	presets := experiment.ResolvePresets(list, given)
	for _, p := range presets {
		if name, ok := p.Settings[param.Target.Name]; ok && name != param.TargetRaftkv.Value {
			return nil, cli.Usagef(`--preset %s has target=%s, but "cluster" starts only raftkv; remove it`, p.Name, name)
		}
	}
	presets.Skip(func(key string) string {
		if !experiment.IsNodeSetting(setting.NameOf(key)) {
			return `no effect outside "run" and "overview"`
		}
		return experiment.MissingNodesReason(key, cfg.Nodes)
	})

	whole := *cfg
	whole.PerNode = maps.Clone(cfg.PerNode)
	if err := setOnNodes(&whole, presets.Fields()); err != nil {
		return nil, err
	}
	presets.Skip(func(key string) string {
		if unused, ok := errors.AsType[*setting.Error](whole.ValidateEffect(key)); ok {
			return strings.TrimPrefix(unused.Problem, "has ")
		}
		return ""
	})
	return presets, setOnNodes(cfg, presets.Fields())
}

// setOnNodes assigns settings of the nodes, as the flags of the cluster command do.
func setOnNodes(cfg *cluster.Config, fields param.Key) error {
	settings := nodeSettings(cfg)
	for _, f := range fields {
		s := settings[slices.IndexFunc(settings, func(s setting.Setting) bool { return s.HasName(setting.NameOf(f.Name)) })]
		if s.AllowsAuto && f.Value == "auto" { // a node knows only the other spelling
			f.Value = "0"
		}
		if err := (nodeFlag{Setting: s, perNode: cfg.PerNode}).forNodes(f.Name).Set(f.Value); err != nil {
			return err
		}
	}
	return nil
}
