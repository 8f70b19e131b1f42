package raftbench

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/bench/internal/experiment"
	"raftlab/internal/cli"
	"raftlab/kv/setting"
)

// settingShorthands are the one-letter names that other load generators have established.
var settingShorthands = map[string]string{"clients": "c"}

// settingFlag is the flag for one setting. It passes a single value on to --set and a list to --vary,
// so nothing else has to know that a setting can be given in two ways.
type settingFlag struct {
	setting setting.Setting
	cmd     *cobra.Command
}

// String returns no default, because that depends on the experiment.
func (settingFlag) String() string { return "" }

func (f settingFlag) Type() string { return f.setting.Type() }

func (f settingFlag) Set(text string) error {
	name := f.setting.Name
	flags := f.cmd.Flags()
	if text == "" {
		return fmt.Errorf("--%s requires a value", name)
	}
	_, values, err := parseVary(name + "=" + text)
	switch {
	case err != nil:
		return err
	case len(values) == 1:
		return flags.Set("set", name+"="+values[0])
	case flags.Lookup("vary") == nil:
		return fmt.Errorf("%s takes one value for --%s, not %d; to compare them, use: %s run --%[2]s %[5]s",
			f.cmd.Name(), name, len(values), f.cmd.Root().Name(), cli.ShellQuote(text))
	}
	return flags.Set("vary", name+"="+text)
}

// settingFlagWords reverses [settingFlag.Set]: it returns the arguments with which the user gave a
// value of the flag "set" or "vary". It returns nil unless that was the setting's own flag.
func settingFlagWords(flags *pflag.FlagSet, flag, value string) []string {
	name, text, _ := strings.Cut(value, "=")
	if flag != "set" && flag != "vary" || !flags.Changed(name) {
		return nil
	}
	if _, ok := flags.Lookup(name).Value.(settingFlag); !ok {
		return nil
	}
	if flag == "set" {
		text = quoteCSV(text)
	}
	return []string{"--" + name, text}
}

func (f settingFlag) forNodes(key string) pflag.Value {
	f.setting.Name = key
	return f
}

// perNodeValue is the value of a flag whose name may be followed by nodes, as in --link-delay@4+5.
type perNodeValue interface {
	// forNodes returns the value of the flag whose whole name is key.
	forNodes(key string) pflag.Value
}

// addPerNodeFlags declares the flags such as --link-delay@4+5 that occur in args. There are too many
// groups of nodes to declare them all.
func addPerNodeFlags(root *cobra.Command, args []string) {
	for _, arg := range args {
		text, isFlag := strings.CutPrefix(arg, "--")
		key, _, _ := strings.Cut(text, "=")
		for _, cmd := range root.Commands() {
			flags := cmd.Flags()
			shared := flags.Lookup(setting.NameOf(key))
			if !isFlag || shared == nil || flags.Lookup(key) != nil {
				continue
			}
			if value, ok := shared.Value.(perNodeValue); ok {
				flags.VarPF(value.forNodes(key), key, "", shared.Usage).Hidden = true
			}
		}
	}
}

// addSettingFlags gives a command that has --set a flag for each setting of raftkv and of the load.
// The help lists the flags in the given groups, followed by the settings that these leave out.
func addSettingFlags(cmd *cobra.Command, groups ...cli.FlagGroup) {
	others := cli.FlagGroup{
		Title:   "Other settings",
		Summary: `every setting is a flag; "show --fields" lists them`,
	}
	for _, s := range new(experiment.DefaultSettings(experiment.NewRegistry())).All() {
		cmd.Flags().VarP(settingFlag{setting: s, cmd: cmd}, s.Name, settingShorthands[s.Name], s.Usage)
		if !slices.ContainsFunc(groups, func(g cli.FlagGroup) bool { return slices.Contains(g.Flags, s.Name) }) {
			others.Flags = append(others.Flags, s.Name)
		}
	}
	cli.GroupFlags(cmd, slices.Concat(groups, []cli.FlagGroup{others})...)
}
