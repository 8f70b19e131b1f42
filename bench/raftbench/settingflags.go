package raftbench

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/internal/cli"
	"raftlab/internal/printable"
	"raftlab/kv/setting"
)

// settingShorthands are the one-letter names that other load generators have established.
var settingShorthands = map[string]string{"clients": "c"}

// addSetting adds what one flag does to a setting, unless another has already named it.
func (f *runFlags) addSetting(s request.Setting) error {
	for _, earlier := range f.given.Settings {
		if earlier.Key == s.Key {
			return fmt.Errorf("%s conflicts with %s; give each setting only once", s, earlier)
		}
	}
	f.given.Settings = append(f.given.Settings, s)
	return nil
}

// set parses an argument of --set.
func (f *runFlags) set(arg string) error {
	key, value, ok := strings.Cut(arg, "=")
	if !ok {
		return fmt.Errorf("--set %q is not of the form SETTING=VALUE", arg)
	}
	return f.addSetting(request.Setting{Key: key, Values: []string{value}})
}

// vary parses an argument of --vary.
func (f *runFlags) vary(arg string) error {
	key, text, _ := strings.Cut(arg, "=")
	values := request.SplitValues(text)
	if len(values) == 0 {
		return fmt.Errorf("--vary %q is not of the form SETTING=A,B", arg)
	}
	return f.addSetting(request.Setting{Key: key, Values: values, Varies: true})
}

// settingFlag is the flag for one setting. A single value acts like --set, and a list like --vary.
type settingFlag struct {
	setting setting.Setting
	cmd     *cobra.Command
	add     func(request.Setting) error
	// isUnlisted reports that setting has only a name; see addProgramFlags.
	isUnlisted bool
}

// String returns the default, which applies unless an experiment has another value.
func (f settingFlag) String() string { return f.setting.String() }

func (f settingFlag) Type() string {
	if f.isUnlisted {
		return "bool" // for all we know
	}
	return f.setting.Type()
}

// OtherNames lets the error for an unknown flag suggest this one.
func (f settingFlag) OtherNames() []string { return f.setting.OtherNames() }

func (f settingFlag) Set(text string) error {
	name := f.setting.Name
	values := request.SplitValues(text)
	isList := len(values) > 1
	switch {
	case len(values) == 0:
		return fmt.Errorf("--%s requires a value", name)
	case isList && f.cmd.Flags().Lookup("vary") == nil:
		return fmt.Errorf("%s takes one value for --%s, not %d; to compare them, use: %s run --%[2]s %[5]s",
			f.cmd.Name(), name, len(values), f.cmd.Root().DisplayName(), printable.ShellQuote(text))
	}
	return f.add(request.Setting{Key: name, Values: values, Varies: isList, HasFlag: !f.isUnlisted})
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

// addSettingFlags gives a command a flag for each setting.
// The help lists the given groups, and refers to "show --fields" for the remaining settings.
func (f *runFlags) addSettingFlags(cmd *cobra.Command, groups ...cli.FlagGroup) {
	others := cli.FlagGroup{
		Title:   "Settings",
		Scope:   cli.SummaryOnly,
		Summary: `every setting is a flag; "show --fields" lists them all`,
	}
	for _, s := range new(experiment.DefaultSettings(experiment.NewRegistry())).All() {
		if s.Name == param.Target.Name {
			s, _ = new(experiment.DefaultSettings(f.targets)).Lookup(s.Name) // which describes all targets
		}
		value := settingFlag{setting: s, cmd: cmd, add: f.addSetting}
		cmd.Flags().VarP(value, s.Name, settingShorthands[s.Name], s.Usage)
		listsIt := func(g cli.FlagGroup) bool { return slices.Contains(g.Flags, s.Name) }
		if !slices.ContainsFunc(groups, listsIt) {
			others.Flags = append(others.Flags, s.Name)
		}
	}
	others.Flags = append(others.Flags, f.addTargetFlags(cmd)...)
	cli.GroupFlags(cmd, slices.Concat(groups, []cli.FlagGroup{others})...)
}

// addTargetFlags gives the settings of the other targets flags, unless their names are taken, and returns those
// names. Their aliases get hidden flags.
func (f *runFlags) addTargetFlags(cmd *cobra.Command) (names []string) {
	for _, d := range f.targets.All() {
		if d.Settings == nil {
			continue
		}
		for _, s := range setting.List(d.Settings) {
			for i, name := range append([]string{s.Name}, s.Aliases...) {
				if cmd.Flags().Lookup(name) != nil {
					continue
				}
				s.Name = name
				cmd.Flags().VarPF(settingFlag{setting: s, cmd: cmd, add: f.addSetting}, name, "", s.Usage).Hidden = i > 0
				if i == 0 {
					names = append(names, name)
				}
			}
		}
	}
	return names
}
