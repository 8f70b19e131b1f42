package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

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
}

// Keys of the annotations in which GroupFlags stores the groups of a command.
const (
	titlesAnnotation  = "raftlab-groups"   // the titles, one per line
	flagsAnnotation   = "raftlab-flags:"   // followed by a title: the names of the flags
	commonAnnotation  = "raftlab-common:"  // followed by a title: present if the group is common
	summaryAnnotation = "raftlab-summary:" // followed by a title: the summary
)

// GroupFlags makes the help of cmd list its flags in the given groups. It panics if cmd lacks one
// of the flags.
//
// It also divides the help in two, as the go command does. "PROGRAM help COMMAND" prints
// everything. --help prints a short help that fits a screen: the first paragraph of the
// description, the first examples, the first clause of the description of each common flag, and the
// names of all other flags.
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
		cmd.Annotations[titlesAnnotation] += group.Title + "\n"
		cmd.Annotations[flagsAnnotation+group.Title] = strings.Join(group.Flags, " ")
		cmd.Annotations[summaryAnnotation+group.Title] = group.Summary
		if group.Common {
			cmd.Annotations[commonAnnotation+group.Title] = ""
		}
	}
}

// flagGroups returns the groups that were passed to GroupFlags.
func flagGroups(cmd *cobra.Command) []FlagGroup {
	var groups []FlagGroup
	for line := range strings.Lines(cmd.Annotations[titlesAnnotation]) {
		title := strings.TrimSuffix(line, "\n")
		_, isCommon := cmd.Annotations[commonAnnotation+title]
		names := strings.Fields(cmd.Annotations[flagsAnnotation+title])
		summary := cmd.Annotations[summaryAnnotation+title]
		groups = append(groups, FlagGroup{Title: title, Flags: names, Common: isCommon, Summary: summary})
	}
	return groups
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
	groups := flagGroups(cmd)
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
	title    string
	flags    []*pflag.Flag
	isCommon bool
	summary  string
}

// flagSections divides the visible flags of cmd into sections, none of which is empty.
func flagSections(cmd *cobra.Command) []flagSection {
	var sections []flagSection
	rest := flagSection{title: "Flags", flags: visibleFlags(cmd.LocalFlags())}
	for _, group := range flagGroups(cmd) {
		section := flagSection{title: group.Title, isCommon: group.Common, summary: group.Summary}
		for _, name := range group.Flags {
			section.flags = append(section.flags, cmd.Flags().Lookup(name))
		}
		sections = append(sections, section)

		rest.title = "Other flags"
		rest.flags = slices.DeleteFunc(rest.flags, func(flag *pflag.Flag) bool {
			return slices.Contains(group.Flags, flag.Name) || flag.Name == helpFlag // not worth a heading
		})
	}
	sections = append(sections, rest, flagSection{title: "Global flags", flags: visibleFlags(cmd.InheritedFlags())})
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

var clauseEnd = regexp.MustCompile(`[.:;] | \(default`)

// firstClause returns the beginning of a flag's description, which serves as its summary.
func firstClause(description string) string { return clauseEnd.Split(description, 2)[0] }
