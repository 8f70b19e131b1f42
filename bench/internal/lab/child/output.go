package child

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"

	"raftlab/internal/printable"
)

// These many bytes are kept of the start and of the end of a child's output. The end holds the stacks of a crash.
const (
	headSize = 256 << 10
	tailSize = 1 << 20
)

// notePrefix begins the lines that [Self.Note] adds to the output.
const notePrefix = "raftbench: "

// crashPattern matches the first line that the Go runtime prints when it ends a program.
var crashPattern = regexp.MustCompile(`\b(panic|fatal error): .*|SIG[A-Z]+: .*`)

// excerpt is an io.Writer that keeps the start and the end of what is written to it.
type excerpt struct {
	head, tail []byte
	size       int64 // of all that has been written
}

// Write implements io.Writer. It never fails.
func (e *excerpt) Write(b []byte) (int, error) {
	e.size += int64(len(b))
	n := min(len(b), headSize-len(e.head))
	e.head = append(e.head, b[:n]...)
	e.tail = append(e.tail, b[n:]...)
	if len(e.tail) > 2*tailSize { // trimming at each write would copy the tail for every line
		e.tail = append(e.tail[:0], e.tail[len(e.tail)-tailSize:]...)
	}
	return len(b), nil
}

// String returns what has been kept, with a line that says how much is missing in between. It returns "" if the
// child has printed nothing but notes.
func (e *excerpt) String() string {
	head, tail := e.head, e.tail
	if e.size <= headSize+tailSize {
		if text := string(head) + string(tail); lastLine(text) != "" {
			return text
		}
		return ""
	}
	tail = tail[len(tail)-tailSize:]
	head, tail = head[:bytes.LastIndexByte(head, '\n')+1], tail[bytes.IndexByte(tail, '\n')+1:]
	return fmt.Sprintf("%s%s%d bytes are left out here\n%s", head, notePrefix, e.size-int64(len(head)+len(tail)), tail)
}

// lastLine returns the last line that is neither blank nor a note, or "".
func lastLine(output string) (last string) {
	for line := range strings.Lines(output) {
		if strings.TrimSpace(line) != "" && !strings.HasPrefix(line, notePrefix) {
			last = line
		}
	}
	return last
}

// Between returns the part of a child's output between two of its notes. One that is missing sets no bound.
func Between(output, firstNote, lastNote string) string {
	output, _, _ = strings.Cut(output, notePrefix+lastNote+"\n")
	if _, after, found := strings.Cut(output, notePrefix+firstNote+"\n"); found {
		return after
	}
	return output
}

// AfterNotes returns the part of a child's output that follows its last note.
func AfterNotes(output string) string {
	if i := strings.LastIndex("\n"+output, "\n"+notePrefix); i >= 0 {
		_, output, _ = strings.Cut(output[i:], "\n")
	}
	return output
}

// describeExit says why a child has exited: by the first line of its panic, or else by its status and its last line,
// which is the message of log.Fatal.
func describeExit(state *os.ProcessState, output string) string {
	const crashCode = 2
	if crashes := crashPattern.FindAllString(output, -1); state.ExitCode() == crashCode && crashes != nil {
		return printable.LogLine(crashes[len(crashes)-1])
	}
	if line := lastLine(output); line != "" {
		return fmt.Sprintf("%v; its last line was: %s", state, printable.LogLine(line))
	}
	return state.String()
}
