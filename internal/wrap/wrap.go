// Package wrap breaks text and shell commands into lines that fit a terminal.
//
// Widths are in characters. A width of 0 stands for an output that is not a terminal, and breaks no
// line. A word that is too long, such as a path, stays whole so that it can be copied.
package wrap

import (
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"golang.org/x/term"

	"raftlab/internal/printable"
)

// Width returns the width of the terminal that w writes to, or 0 if there is none or it has no size.
func Width(w io.Writer) int {
	if file := printable.File(w); file != nil {
		if width, _, err := term.GetSize(int(file.Fd())); err == nil {
			return width
		}
	}
	return 0
}

func fits(line string, width int) bool { return width == 0 || utf8.RuneCountInString(line) <= width }

var unbreakable = regexp.MustCompile(strings.Join([]string{
	`\[[^\[\]]{1,24}\]\S*`,
	`\S*\d[kMG]? (?:[nµm]?s|min|h|[a-z]+/s|[kKMGT]?i?B|bytes)\b\S*`,
	`\S*raft(?:kv|bench)(?: [a-z"][a-z"-]*){1,2}(?: --\S+(?: [^-\s]\S*)?)+`,
	`\S+`,
}, "|"))

// Words returns the parts of text that stay on one line: an interval such as [-88%, -85%], a number
// with its unit, a command of this project with its flags, or else a word.
func Words(text string) []string { return unbreakable.FindAllString(text, -1) }

// Text fills lines with the [Words] of text. The first line starts with prefix, and the others are
// indented by as much. The result does not end with a newline.
func Text(prefix, text string, width int) string {
	return fill(prefix, strings.Repeat(" ", utf8.RuneCountInString(prefix)), "", Words(text), width)
}

// Lines breaks those lines of text that are too long, and indents their continuations.
func Lines(text string, width int) string {
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		if !fits(line, width) {
			lines[i] = fill(margin(line), margin(line)+"  ", "", Words(line), width)
		}
	}
	return strings.Join(lines, "\n")
}

// Printf writes a message to w, in [Lines] that fit if w is a terminal. It ignores write errors.
func Printf(w io.Writer, format string, args ...any) {
	_, _ = io.WriteString(w, Lines(fmt.Sprintf(format, args...), Width(w)))
}

// shellWord matches a comment, or a word with its quotes and any backslash that continues its line.
var shellWord = regexp.MustCompile(`#.*|(?:'[^']*'|"(?:\\.|[^"\\])*"|\\.|\S)+(?: \\$)?`)

// Command returns a shell command after a prefix. If that is too long, it continues on lines that
// start with indent, which a POSIX shell reads as the same command.
func Command(prefix, indent, command string, width int) string {
	const continues = ` \`
	if fits(prefix+command, width) {
		return prefix + command
	}
	var words []string
	followsFlag := false
	all := shellWord.FindAllString(command, -1)
	for i, word := range all {
		if strings.HasSuffix(word, ";") && i < len(all)-1 { // the next command of a list starts a line
			return Command(prefix, indent, strings.Join(all[:i+1], " ")+continues, width) + "\n" +
				Command(indent, indent, strings.Join(all[i+1:], " "), width)
		}
		isFlag := strings.HasPrefix(word, "-")
		if last := len(words) - 1; followsFlag && !isFlag && fits(indent+words[last]+" "+word+continues, width) {
			words[last] += " " + word
		} else {
			words = append(words, word)
		}
		followsFlag = isFlag && !strings.Contains(word, "=")
	}
	if label := strings.TrimRight(prefix, " "); label != "" && len(words) > 0 && !fits(prefix+words[0]+continues, width) {
		return Lines(label, width) + "\n" + fill(indent, indent, continues, words, width)
	}
	return fill(prefix, indent, continues, words, width)
}

// Script breaks the long lines of a shell script, each of which is a comment or a [Command].
func Script(script string, width int) string {
	lines := strings.Split(script, "\n")
	for i, line := range lines {
		indent := margin(line)
		switch comment, isComment := strings.CutPrefix(line, indent+"# "); {
		case fits(line, width):
		case isComment:
			lines[i] = fill(indent+"# ", indent+"# ", "", Words(comment), width)
		default:
			lines[i] = Command(indent, indent+"  ", line[len(indent):], width)
		}
	}
	return strings.Join(lines, "\n")
}

// margin returns the spaces with which a line starts.
func margin(line string) string { return strings.TrimSuffix(line, strings.TrimLeft(line, " ")) }

// fill joins words into lines. The first starts with prefix and the others with indent, and all but
// the last end with suffix.
func fill(prefix, indent, suffix string, words []string, width int) string {
	var b strings.Builder
	line := prefix
	for i, word := range words {
		switch longer := line + " " + word; {
		case i == 0:
			line += word
		case fits(longer+suffix, width), i == len(words)-1 && fits(longer, width):
			line = longer
		default:
			b.WriteString(line + suffix + "\n")
			line = indent + word
		}
	}
	return b.String() + strings.TrimRight(line, " ")
}
