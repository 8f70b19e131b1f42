package cli

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

// Widths of help texts, in columns.
const (
	defaultHelpWidth  = 100 // if the output is not a terminal
	minHelpWidth      = 40
	minTwoColumnWidth = 72 // below it, descriptions go under their flags
)

// commonAnnotation is the key of the flag annotation that MarkCommonFlags sets.
const commonAnnotation = "raftlab-common"

// MarkCommonFlags makes the help of cmd list the named flags first, under a heading of their own.
// It panics if cmd has no such flag.
func MarkCommonFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		if err := cmd.Flags().SetAnnotation(name, commonAnnotation, nil); err != nil {
			panic(err)
		}
	}
}

// printHelp replaces cobra's help function, which does not wrap lines.
func printHelp(cmd *cobra.Command, _ []string) {
	out := cmd.OutOrStdout()
	_, _ = io.WriteString(out, formatHelp(cmd, helpWidth(out))) // there is nowhere to report an error
}

// helpWidth returns the width of the terminal that out writes to.
func helpWidth(out io.Writer) int {
	if file, ok := out.(*os.File); ok {
		if width, _, err := term.GetSize(int(file.Fd())); err == nil && width > 0 {
			return max(width, minHelpWidth)
		}
	}
	return defaultHelpWidth
}

// formatHelp returns the help of cmd, wrapped at width. Examples are not wrapped, so that they can
// be pasted into a shell.
func formatHelp(cmd *cobra.Command, width int) string {
	var b strings.Builder
	section := func(heading, body string) {
		if body != "" {
			fmt.Fprintf(&b, "\n%s:\n%s\n", heading, strings.TrimRight(body, "\n"))
		}
	}

	b.WriteString(wrapParagraphs(cmp.Or(cmd.Long, cmd.Short), width))
	usage := cmd.UseLine()
	if cmd.HasAvailableSubCommands() {
		usage = cmd.CommandPath() + " COMMAND [flags]"
	}
	section("Usage", wrapLine("  ", usage, width))
	section("Examples", cmd.Example)
	section("Commands", formatCommands(cmd, width))

	var common, others pflag.FlagSet
	cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) {
		if _, isCommon := flag.Annotations[commonAnnotation]; isCommon {
			common.AddFlag(flag)
		} else {
			others.AddFlag(flag)
		}
	})
	if common.HasFlags() {
		section("Common flags", formatFlags(&common, width))
		section("Other flags", formatFlags(&others, width))
	} else {
		section("Flags", formatFlags(&others, width))
	}
	section("Global flags", formatFlags(cmd.InheritedFlags(), width))

	if cmd.HasAvailableSubCommands() {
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

// formatFlags lists flags with their descriptions. It doesn't use pflag's wrapping, where a single
// long flag squeezes all descriptions into a narrow column. Instead, a flag that would take too
// much of the width gets a line of its own.
func formatFlags(flags *pflag.FlagSet, width int) string {
	const (
		gap       = "   " // what pflag puts between the longest flag and its description
		minColumn = 10
	)
	type row struct{ name, description string }

	var rows []row
	column := minColumn
	flags.VisitAll(func(flag *pflag.Flag) {
		if flag.Hidden {
			return
		}
		// Let pflag format the placeholder and the default value.
		var single pflag.FlagSet
		single.AddFlag(flag)
		usage := single.FlagUsages()
		indent := len(usage) - len(strings.TrimLeft(usage, " "))
		name, description, _ := strings.Cut(usage[indent:], gap)
		name = usage[:indent] + name

		rows = append(rows, row{name: name, description: description})
		if needed := len(name) + len(gap); needed <= width*2/5 && width >= minTwoColumnWidth {
			column = max(column, needed)
		}
	})

	var b strings.Builder
	for _, r := range rows {
		prefix := r.name
		if len(prefix)+len(gap) > column {
			b.WriteString(prefix + "\n")
			prefix = ""
		}
		b.WriteString(wrapLine(fmt.Sprintf("%-*s", column, prefix), r.description, width))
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
func wrapLine(prefix, text string, width int) string {
	var b strings.Builder
	b.WriteString(prefix)
	column := len(prefix)
	for i, word := range strings.Fields(text) {
		length := utf8.RuneCountInString(word)
		switch {
		case i == 0:
		case column+1+length > width:
			b.WriteString("\n" + strings.Repeat(" ", len(prefix)))
			column = len(prefix)
		default:
			b.WriteByte(' ')
			column++
		}
		b.WriteString(word)
		column += length
	}
	return b.String() + "\n"
}
