package targetfile

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"raftlab/bench/internal/driver/placeholder"
	"raftlab/internal/cli"
)

// This file passes values to shell scripts. A value never becomes part of a command's syntax. It is
// assigned to a shell variable, and its placeholder becomes a reference to that variable, whose
// result the shell does not parse. The script is parsed only to choose the quotes around each
// reference, so that the value arrives unchanged.

// variablePrefix starts the name of the shell variable for a value, and the value's index ends it.
const variablePrefix = "raftbench_value_"

var referencePattern = regexp.MustCompile(`\$\{` + variablePrefix + `(\d+)\}`)

// quoting is the context in which a script refers to a value.
type quoting int

const (
	quotingLiteral quoting = iota // the shell expands nothing there
	quotingNone
	quotingDouble // also a here-document or a comment
	quotingSingle
	quotingArithmetic
)

// script is a shell script whose placeholders have been replaced by references to values.
type script struct {
	text   string
	values []scriptValue
	// isServer lets a last command that starts with ${bin} replace the shell, which not every shell
	// does by itself, so that the process which raftbench watches is the server.
	isServer bool
}

type scriptValue struct {
	name string // of the placeholder
	text string
}

// refer adds a value, and returns the text that stands for it in s.text.
func (s *script) refer(name, value string) string {
	s.values = append(s.values, scriptValue{name: name, text: value})
	return fmt.Sprintf("${%s%d}", variablePrefix, len(s.values)-1)
}

// references returns the indexes of the values to which a part of the script refers.
func (s *script) references(text string) []int {
	var indexes []int
	for _, match := range referencePattern.FindAllStringSubmatch(text, -1) {
		if i, err := strconv.Atoi(match[1]); err == nil && i < len(s.values) {
			indexes = append(indexes, i)
		}
	}
	return indexes
}

// render returns the script as the shell runs it, preceded by the assignments of its values.
func (s *script) render() (string, error) {
	// /bin/sh may be Bash, whose syntax includes that of the other shells.
	parser := syntax.NewParser(syntax.Variant(syntax.LangBash), syntax.KeepComments(true))
	file, err := parser.Parse(strings.NewReader(s.text), "")
	if err != nil {
		return "", fmt.Errorf("the script has a syntax error at %w", err)
	}

	quotings := make([]quoting, len(s.values))
	s.findQuotings(file, quotingNone, quotings)
	var assignments strings.Builder
	var replacements []string
	for i, value := range s.values {
		variable := variablePrefix + strconv.Itoa(i)
		quoted, err := value.quoteReference(placeholder.Of(variable), quotings[i])
		if err != nil {
			return "", err
		}
		replacements = append(replacements, placeholder.Of(variable), quoted)
		assignments.WriteString(variable + "=" + cli.ShellQuote(value.text) + "; ")
	}

	text := s.text
	if start, ok := s.finalServerCommand(file); ok && s.isServer {
		text = text[:start] + "exec " + text[start:]
	}
	return assignments.String() + strings.NewReplacer(replacements...).Replace(text), nil
}

// findQuotings stores the context of each reference within a node, whose own context is outer.
func (s *script) findQuotings(root syntax.Node, outer quoting, quotings []quoting) {
	set := func(text string, q quoting) {
		for _, i := range s.references(text) {
			quotings[i] = q
		}
	}
	syntax.Walk(root, func(node syntax.Node) bool {
		inner := outer
		switch node := node.(type) {
		case *syntax.ParamExp:
			if node.Param != nil {
				set(placeholder.Of(node.Param.Value), outer)
			}
		case *syntax.SglQuoted:
			set(node.Value, quotingSingle)
		case *syntax.Comment:
			set(node.Text, quotingDouble)
		case *syntax.Redirect:
			if node.Hdoc != nil {
				s.findQuotings(node.Hdoc, quotingDouble, quotings)
				return false
			}
		case *syntax.CmdSubst:
			inner = quotingNone
		case *syntax.ArithmExp, *syntax.ArithmCmd:
			inner = quotingArithmetic
		case *syntax.DblQuoted:
			if outer != quotingArithmetic {
				inner = quotingDouble
			}
		}
		if inner != outer {
			s.findQuotings(node, inner, quotings)
		}
		return inner == outer
	})
}

// quoteReference returns the form of a reference that yields exactly the value in its context.
func (v scriptValue) quoteReference(reference string, q quoting) (string, error) {
	switch q {
	case quotingNone:
		return `"` + reference + `"`, nil
	case quotingSingle:
		return `'"` + reference + `"'`, nil
	case quotingDouble:
		return reference, nil
	case quotingArithmetic: // the shell would evaluate anything else as an expression
		if _, err := strconv.ParseInt(v.text, 10, 64); err != nil {
			return "", fmt.Errorf("${%s} is part of an arithmetic expression, so its value must be an integer", v.name)
		}
		return reference, nil
	default:
		if cli.ShellQuote(v.text) != v.text {
			return "", fmt.Errorf("the value of ${%s} needs quotes, so it cannot follow a backslash or be in a "+
				"here-document with a quoted delimiter: remove the backslash or the delimiter's quotes", v.name)
		}
		return v.text, nil
	}
}

// finalServerCommand returns the offset of the script's last command, if that starts with ${bin}.
func (s *script) finalServerCommand(file *syntax.File) (offset uint, ok bool) {
	if len(file.Stmts) == 0 {
		return 0, false
	}
	last := file.Stmts[len(file.Stmts)-1]
	call, isCall := last.Cmd.(*syntax.CallExpr)
	if !isCall || len(call.Args) == 0 || last.Background || last.Negated {
		return 0, false
	}
	start := call.Args[0].Pos().Offset()
	program := s.text[start:call.Args[0].End().Offset()]
	isBin := func(i int) bool { return s.values[i].name == "bin" }
	return start, slices.ContainsFunc(s.references(program), isBin)
}
