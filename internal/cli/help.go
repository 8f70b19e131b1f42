package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"raftlab/internal/wrap"
)

// Widths of help texts, in columns.
const (
	defaultHelpWidth  = 100 // if there is no terminal
	minHelpWidth      = 40
	minTwoColumnWidth = 72 // below it, descriptions go under their flags
)

const (
	helpFlag         = "help" // cobra adds this flag to every command
	maxShortExamples = 4      // in the short help
)

// checkHelpTopics makes the help command reject an unknown command, for which cobra would print the
// help of its parent.
func checkHelpTopics(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, err := root.Find([]string{"help"})
	if err != nil || help == root {
		return
	}
	help.Args = func(_ *cobra.Command, args []string) error {
		cmd, rest, err := root.Find(args)
		if err != nil {
			return err
		}
		return checkCommand(cmd, rest)
	}
}

// printHelp replaces cobra's help function, which does not wrap lines.
func printHelp(cmd *cobra.Command) {
	isShort := cmd.Flags().Changed(helpFlag) && len(flagGroups(cmd, true)) > 0
	_, _ = io.WriteString(cmd.OutOrStdout(), formatHelp(cmd, helpWidth(cmd), isShort)) // nowhere to report an error
}

// helpWidth returns the width of the terminal, even if the help of cmd reaches it through a pager.
func helpWidth(cmd *cobra.Command) int {
	return max(cmp.Or(wrap.Width(cmd.OutOrStdout()), wrap.Width(cmd.ErrOrStderr()), defaultHelpWidth), minHelpWidth)
}

// formatHelp returns the help of cmd, wrapped at width. The examples still work when they are
// pasted into a shell. [GroupFlags] describes the short help.
func formatHelp(cmd *cobra.Command, width int, isShort bool) string {
	var b strings.Builder
	section := func(heading, body string) {
		if body != "" {
			fmt.Fprintf(&b, "\n%s:\n%s\n", heading, strings.TrimRight(body, "\n"))
		}
	}

	description := cmp.Or(cmd.Long, cmd.Short)
	examples := strings.Split(cmd.Example, "\n\n")
	if isShort {
		description, _, _ = strings.Cut(description, "\n\n")
		examples = examples[:min(len(examples), maxShortExamples)]
	}
	b.WriteString(wrapParagraphs(description, width))
	usage := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		usage = cmd.CommandPath() + " COMMAND [flags]"
	}
	section("Usage", wrapLine("  ", usage, width))
	section("Examples", wrap.Script(strings.Join(examples, "\n\n"), width))
	section("Commands", formatCommands(cmd, width))

	var described, named []flagSection
	var all []*pflag.Flag
	for _, s := range flagSections(cmd, isShort) {
		if s.isDescribed {
			described = append(described, s)
			all = append(all, s.flags...)
		} else {
			named = append(named, s)
		}
	}
	column := descriptionColumn(all, width)
	for _, s := range described {
		section(s.title, formatFlags(s.flags, column, width, isShort))
	}
	section("More flags", formatFlagNames(named, width))

	switch {
	case isShort:
		program := cmd.Root().DisplayName()
		command := strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), program))
		hint := fmt.Sprintf(`Use "%s help %s" for the full description of the command and its flags.`, program, command)
		b.WriteString("\n" + wrapLine("", hint, width))
	case cmd.HasAvailableSubCommands():
		hint := fmt.Sprintf(`Use "%s COMMAND --help" for more information about a command.`, cmd.CommandPath())
		b.WriteString("\n" + wrapLine("", hint, width))
	}
	return b.String()
}

// formatCommands lists the subcommands of cmd with their short descriptions.
func formatCommands(cmd *cobra.Command, width int) string {
	commands := slices.DeleteFunc(slices.Clone(cmd.Commands()), func(sub *cobra.Command) bool {
		return !sub.IsAvailableCommand()
	})
	nameWidth := 0
	for _, sub := range commands {
		nameWidth = max(nameWidth, len(sub.Name()))
	}
	var b strings.Builder
	for _, sub := range commands {
		b.WriteString(wrapLine(fmt.Sprintf("  %-*s  ", nameWidth, sub.Name()), sub.Short, width))
	}
	return b.String()
}

// flagGap separates the longest flag from its description.
const flagGap = "   "

// describeFlag returns a flag's name with its placeholder, and its description with the default.
func describeFlag(flag *pflag.Flag, isShort bool) (name, description string) {
	name = "      --" + flag.Name
	if flag.Shorthand != "" {
		name = "  -" + flag.Shorthand + ", --" + flag.Name
	}
	placeholder, description := pflag.UnquoteUsage(flag)
	if placeholder != "" {
		name += " " + placeholder
	}
	description, note := splitDefault(flag, description)
	if isShort {
		description = firstClause(description)
	}
	return name, description + note
}

// descriptionColumn returns the column in which the descriptions of flags start. Unlike in pflag, a
// single long flag does not squeeze all descriptions into a narrow column. Instead, a flag that
// would take too much of the width gets a line of its own.
func descriptionColumn(flags []*pflag.Flag, width int) int {
	const minColumn = 10

	column := minColumn
	for _, flag := range flags {
		name, _ := describeFlag(flag, false)
		if needed := len(name) + len(flagGap); needed <= width*2/5 && width >= minTwoColumnWidth {
			column = max(column, needed)
		}
	}
	return column
}

// formatFlags lists flags with their descriptions, which start at column.
func formatFlags(flags []*pflag.Flag, column, width int, isShort bool) string {
	var b strings.Builder
	for _, flag := range flags {
		prefix, description := describeFlag(flag, isShort)
		if len(prefix)+len(flagGap) > column {
			b.WriteString(prefix + "\n")
			prefix = ""
		}
		b.WriteString(wrapLine(fmt.Sprintf("%-*s", column, prefix), description, width))
	}
	return b.String()
}

// formatFlagNames lists the title of each section with its summary or the names of its flags.
func formatFlagNames(sections []flagSection, width int) string {
	titleWidth := 0
	for _, s := range sections {
		titleWidth = max(titleWidth, len(s.title))
	}
	var b strings.Builder
	for _, s := range sections {
		var names []string
		for _, flag := range s.flags {
			names = append(names, "--"+flag.Name)
		}
		prefix := fmt.Sprintf("  %-*s  ", titleWidth, s.title)
		if width < minTwoColumnWidth {
			b.WriteString("  " + s.title + "\n")
			prefix = "    "
		}
		b.WriteString(wrapLine(prefix, cmp.Or(s.summary, strings.Join(names, " ")), width))
	}
	return b.String()
}

// wrapParagraphs wraps each line of text at width. Indented lines, such as those of a table, are
// kept as they are.
func wrapParagraphs(text string, width int) string {
	var b strings.Builder
	for line := range strings.SplitSeq(strings.TrimRight(text, "\n"), "\n") {
		if strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t") {
			b.WriteString(line + "\n")
		} else {
			b.WriteString(wrapLine("", line, width))
		}
	}
	return b.String()
}

// wrapLine wraps text at width and ends it with a newline. The first line starts with prefix, and
// the following lines are indented by as much. A word that is too long gets a line of its own.
func wrapLine(prefix, text string, width int) string { return wrap.Text(prefix, text, width) + "\n" }
