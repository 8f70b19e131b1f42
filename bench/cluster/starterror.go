package cluster

import (
	"fmt"
	"strings"
)

// StartError reports that a server of [StartServer] exited, or ran out of time, before it listened.
// Its message quotes the end of the server's output.
type StartError struct {
	// Program names the server in the message. It is the base name of the executable, which a caller
	// that starts the server through a shell may replace.
	Program string

	process *Process
	exited  bool
	err     error
}

// Error implements the error interface.
func (e *StartError) Error() string {
	problem := "is not listening"
	if e.exited {
		problem = "exited before it listened"
	}
	return fmt.Sprintf("%s %s on %s: %v%s", e.Program, problem, e.process.Addr, e.err, e.process.logHint(e.exited))
}

// Unwrap returns the server's [Process.ExitError], or the error of the context.
func (e *StartError) Unwrap() error { return e.err }

// Process returns the server's process, which has exited.
func (e *StartError) Process() *Process { return e.process }

// LogHint returns a clause to append to an error message, which quotes the last lines of the process's
// output. It returns "" if there are none.
func (p *Process) LogHint() string { return p.logHint(false) }

// logHint implements LogHint. If lastIsQuoted is true, a log of one line needs no hint.
func (p *Process) logHint(lastIsQuoted bool) string {
	const (
		maxLines      = 4
		maxLineLength = 300
	)
	lines := p.output.LastLines(maxLines)
	if len(lines) == 0 || len(lines) == 1 && lastIsQuoted {
		return ""
	}
	for i, line := range lines {
		lines[i] = fmt.Sprintf("%.*s", maxLineLength, line)
	}
	return "; the server's log ends with: " + strings.Join(lines, " | ")
}
