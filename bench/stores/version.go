package main

import (
	"context"
	"debug/buildinfo"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// option is a flag or a configuration key of a server. Options are passed even if they have their default values,
// because defaults differ between versions.
type option struct {
	name       string // in the server's own spelling, such as --snapshot-count or cluster.pool_size
	value      string
	formerName string // in older versions; may be empty
	setting    string // the setting that it puts into effect; empty if the report doesn't name it
	required   bool   // whether a server without it must not be measured
}

// settingOptions returns an option for each setting that has a source, except for those of the Go runtime.
func (n *nodes) settingOptions(name func(setting.Setting) string) (options []option) {
	for _, k := range setting.List(n.settings) {
		if k.Source == "" || isRuntimeVariable(k) {
			continue
		}
		value := k.String()
		if k.Type() == "SIZE" {
			size, _ := setting.ParseSize(value) // a setting can read its own output
			value = strconv.FormatInt(int64(size), 10)
		}
		options = append(options, option{
			name:     name(k),
			value:    value,
			setting:  k.Name,
			required: n.changed(k) || slices.Contains(n.explicit, k.Name),
		})
	}
	return options
}

// environment returns the changed settings of the Go runtime as NAME=VALUE.
func (n *nodes) environment() (variables []string) {
	for _, k := range setting.List(n.settings) {
		if isRuntimeVariable(k) && n.changed(k) {
			variables = append(variables, k.Source+"="+k.String())
		}
	}
	return variables
}

func (n *nodes) changed(k setting.Setting) bool {
	unchanged, _ := setting.Lookup(n.defaults, k.Name)
	return k.String() != unchanged.String()
}

func isRuntimeVariable(k setting.Setting) bool { return strings.HasPrefix(k.Source, "GO") }

// optionFlags returns the options as command-line flags.
func (n *nodes) optionFlags() (flags []string) {
	for _, o := range n.options {
		flags = append(flags, o.name+"="+o.value)
	}
	return flags
}

// fitOptions asks the server which options it knows, and renames or drops the others. It returns the settings that are
// not in effect as a result, or an error if a required option is unknown.
func (n *nodes) fitOptions(ctx context.Context, r rival) (unsupported []string, err error) {
	for {
		unknown, err := r.unknownOption(ctx, *n)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(n.options, func(o option) bool { return o.name == unknown })
		if i < 0 { // any other mistake shows when the server starts
			return unsupported, nil
		}
		o := n.options[i]
		if o.formerName != "" {
			n.options[i].name = o.formerName
			n.options[i].formerName = ""
			continue
		}
		if o.required {
			return nil, n.lacksError(r, o)
		}
		if o.setting != "" {
			unsupported = append(unsupported, o.setting)
		}
		n.options = slices.Delete(n.options, i, i+1)
	}
}

func (n *nodes) lacksError(r rival, o option) error {
	program, _ := r.program()
	name := strings.Replace(o.name, "--experimental-", "--", 1)
	advice := "leave out " + o.setting
	if o.setting == "storage" {
		advice = "use storage=wal"
		if n.durable {
			advice = "use storage=memory"
		}
	}
	return target.Permanent(fmt.Errorf("%s %s lacks %s, which the setting %s needs: %s, or measure a newer %s",
		program, n.version, name, o.setting, advice, program))
}

// undefinedFlag matches the error of Go's package flag.
var undefinedFlag = regexp.MustCompile(`flag provided but not defined: -(\S+)`)

// unknownFlag returns the first option that a Go program rejects; "" for none. exitFlag makes the program exit after
// it has parsed its flags.
func (n *nodes) unknownFlag(ctx context.Context, exitFlag string) (string, error) {
	output, _ := cluster.Command(ctx, n.bin, append(n.optionFlags(), exitFlag)...).CombinedOutput() // which says it all
	if match := undefinedFlag.FindSubmatch(output); match != nil {
		return "--" + string(match[1]), nil
	}
	return "", ctx.Err()
}

// version returns the version of a module in a program, or what the program says itself.
func version(ctx context.Context, bin, module string) string {
	if info, err := buildinfo.ReadFile(bin); err == nil {
		for _, m := range info.Deps {
			if m.Path == module {
				return m.Version
			}
		}
	}
	said, _ := cluster.Command(ctx, bin, "--version").Output() // empty if unknown
	first, _, _ := strings.Cut(string(said), "\n")
	return first[strings.LastIndexByte(first, ' ')+1:] // etcd Version: 3.7.3
}
