package cli

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// FlagGroup lists the flags for one task.
type FlagGroup struct {
	// Title is the heading of the group.
	Title string
	// Flags are the names of the flags, in the order in which the help lists them.
	Flags []string
	// Common is true if the short help describes the flags. Otherwise it only names them.
	Common bool
	// Summary replaces the names in the short help, for a group with too many flags to name.
	Summary string
	// Scope can leave the group or its descriptions out of the full help.
	Scope Scope
}

// Scope says how a group appears in the two helps of a command.
type Scope int

// Values of [FlagGroup.Scope].
const (
	BothHelps   Scope = iota
	ShortHelp         // the group is a selection of flags, which the full help has in other groups
	SummaryOnly       // both helps print only the summary, which names the command that describes the flags
)

// groupsAnnotation is the key under which GroupFlags stores the groups of a command, as JSON.
const groupsAnnotation = "raftlab-groups"

// GroupFlags makes the help of cmd list its flags in the given groups. It panics if cmd lacks one
// of the flags.
//
// It also divides the help in two, as the go command does. "PROGRAM help COMMAND" prints the
// full help. --help prints a short help that fits a screen: the first paragraph of the
// description, the first examples, the first clause of the description of each common flag with its
// default, and the names of all other flags.
func GroupFlags(cmd *cobra.Command, groups ...FlagGroup) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	for _, group := range groups {
		for _, name := range group.Flags {
			if cmd.Flags().Lookup(name) == nil {
				panic(fmt.Sprintf("cli: command %s has no flag --%s", cmd.Name(), name))
			}
		}
	}
	encoded, err := json.Marshal(groups)
	if err != nil {
		panic(err)
	}
	cmd.Annotations[groupsAnnotation] = string(encoded)
}

// flagGroups returns the groups that were passed to GroupFlags for the short or for the full help.
func flagGroups(cmd *cobra.Command, isShort bool) []FlagGroup {
	var groups []FlagGroup
	_ = json.Unmarshal([]byte(cmd.Annotations[groupsAnnotation]), &groups) // it fails if there are none
	return slices.DeleteFunc(groups, func(g FlagGroup) bool { return g.Scope == ShortHelp && !isShort })
}

// maxUngroupedFlags is the number of flags that a reader can take in without headings.
const maxUngroupedFlags = 10

// CheckFlagGroups returns an error if a flag of cmd or of one of its subcommands is in no group or
// in several. A command needs no groups if it is hidden or has only a few flags. CheckFlagGroups
// is meant for tests.
func CheckFlagGroups(cmd *cobra.Command) error {
	for _, sub := range cmd.Commands() {
		if err := CheckFlagGroups(sub); err != nil {
			return err
		}
	}
	flags := visibleFlags(cmd.LocalFlags())
	groups := flagGroups(cmd, false)
	if len(groups) == 0 && (cmd.Hidden || len(flags) <= maxUngroupedFlags) {
		return nil
	}
	counts := map[string]int{}
	for _, group := range groups {
		for _, name := range group.Flags {
			counts[name]++
		}
	}
	for _, flag := range flags {
		if n := counts[flag.Name]; n != 1 && flag.Name != helpFlag {
			return fmt.Errorf("--%s of %q is in %d groups; list it once in the call of cli.GroupFlags",
				flag.Name, cmd.CommandPath(), n)
		}
	}
	return nil
}

// flagSection is a heading of the help with the flags below it.
type flagSection struct {
	title       string
	flags       []*pflag.Flag
	isDescribed bool // otherwise the help has only the summary, or the names of the flags
	summary     string
}

// flagSections divides the visible flags of cmd into sections, none of which is empty. A flag that
// is in several groups appears in the first.
func flagSections(cmd *cobra.Command, isShort bool) []flagSection {
	var sections []flagSection
	rest := flagSection{title: "Flags", flags: visibleFlags(cmd.LocalFlags()), isDescribed: !isShort}
	for _, group := range flagGroups(cmd, isShort) {
		isDescribed := group.Common || !isShort && group.Scope != SummaryOnly
		section := flagSection{title: group.Title, isDescribed: isDescribed, summary: group.Summary}
		for _, name := range group.Flags {
			if flag := cmd.Flags().Lookup(name); slices.Contains(rest.flags, flag) {
				section.flags = append(section.flags, flag)
			}
		}
		sections = append(sections, section)

		rest.title = "Other flags"
		rest.flags = slices.DeleteFunc(rest.flags, func(flag *pflag.Flag) bool {
			return slices.Contains(group.Flags, flag.Name) || flag.Name == helpFlag // not worth a heading
		})
	}
	global := flagSection{title: "Global flags", flags: visibleFlags(cmd.InheritedFlags()), isDescribed: !isShort}
	sections = append(sections, rest, global)
	return slices.DeleteFunc(sections, func(s flagSection) bool { return len(s.flags) == 0 })
}

func visibleFlags(set *pflag.FlagSet) []*pflag.Flag {
	var flags []*pflag.Flag
	set.VisitAll(func(flag *pflag.Flag) {
		if !flag.Hidden {
			flags = append(flags, flag)
		}
	})
	return flags
}

var clauseEnd = regexp.MustCompile(`[.:;] `)

// firstClause returns the beginning of a flag's description, which serves as its summary.
func firstClause(description string) string { return clauseEnd.Split(description, 2)[0] }
