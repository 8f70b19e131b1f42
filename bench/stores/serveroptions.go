package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// serverOption is a command-line flag or a configuration key of a server. Options are passed even if
// they have their default values, because the defaults differ between versions.
type serverOption struct {
	name     string // as the server spells it, such as --snapshot-threshold or cluster.pool_size
	value    string
	setting  string // the setting that this option applies; empty if the report does not show it
	required bool   // whether it is an error if the server lacks the option
}

// settingOptions returns an option for each setting that has a source tag, except for the Go
// runtime's. optionName maps a setting to the name of its option.
func (d *deployment) settingOptions(optionName func(setting.Setting) string) []serverOption {
	var options []serverOption
	for _, s := range setting.List(d.settings) {
		if s.Source == "" || isRuntimeVariable(s) {
			continue
		}
		value := s.String()
		if s.Type() == "SIZE" {
			size, _ := setting.ParseSize(value) // cannot fail on a setting's own output
			value = strconv.FormatInt(int64(size), 10)
		}
		options = append(options, serverOption{
			name:     optionName(s),
			value:    value,
			setting:  s.Name,
			required: d.isChanged(s) || slices.Contains(d.explicit, s.Name),
		})
	}
	return options
}

// environment returns the Go runtime settings that differ from their defaults, as NAME=VALUE.
func (d *deployment) environment() []string {
	var env []string
	for _, s := range setting.List(d.settings) {
		if isRuntimeVariable(s) && d.isChanged(s) {
			env = append(env, s.Source+"="+s.String())
		}
	}
	return env
}

// isChanged reports whether a setting differs from its default.
func (d *deployment) isChanged(s setting.Setting) bool {
	byDefault, _ := setting.Lookup(d.defaults, s.Name)
	return s.String() != byDefault.String()
}

func isRuntimeVariable(s setting.Setting) bool { return strings.HasPrefix(s.Source, "GO") }

// optionFlags formats the options as command-line flags.
func (d *deployment) optionFlags() []string {
	var flags []string
	for _, o := range d.options {
		flags = append(flags, o.name+"="+o.value)
	}
	return flags
}

// negotiateOptions adapts d.options to the server's version. An option that the server does not
// recognize is dropped. It returns the settings whose options were dropped, and fails if one of
// them is required.
func (d *deployment) negotiateOptions(ctx context.Context, s store) (unsupported []string, err error) {
	for {
		unknown, err := s.unknownOption(ctx, *d)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(d.options, func(o serverOption) bool { return o.name == unknown })
		if i < 0 { // any other problem will surface when the server starts
			return unsupported, nil
		}

		o := d.options[i]
		if o.required {
			return nil, d.unsupportedOptionError(s, o)
		}
		if o.setting != "" {
			unsupported = append(unsupported, o.setting)
		}
		d.options = slices.Delete(d.options, i, i+1)
	}
}

func (d *deployment) unsupportedOptionError(s store, o serverOption) error {
	program, _ := s.program()
	advice := "omit " + o.setting
	if o.setting == "storage" {
		advice = "use storage=wal"
		if d.durable {
			advice = "use storage=memory"
		}
	}
	return target.Permanent(fmt.Errorf("%s %s lacks %s, which the setting %s requires: %s, or use a newer %s",
		program, d.version, o.name, o.setting, advice, program))
}

// undefinedFlag matches the error that Go's flag package prints for an unknown flag.
var undefinedFlag = regexp.MustCompile(`flag provided but not defined: -(\S+)`)

// unknownFlag implements store.unknownOption for a server that uses Go's flag package. exitFlag is a
// flag that makes the server exit right after parsing its command line.
func (d *deployment) unknownFlag(ctx context.Context, exitFlag string) (string, error) {
	// The exit status adds nothing to the output.
	output, _ := cluster.Command(ctx, d.bin, append(d.optionFlags(), exitFlag)...).CombinedOutput()
	if match := undefinedFlag.FindSubmatch(output); match != nil {
		return "--" + string(match[1]), nil
	}
	return "", ctx.Err()
}
