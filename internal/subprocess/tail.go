package subprocess

import (
	"regexp"
	"strings"
	"sync"
)

const maxTailSize = 16 << 10

// colorPattern matches the escape sequences that some servers print even if their output is no
// terminal.
var colorPattern = regexp.MustCompile(`\x1b\[[0-9;]*m`)

// Tail is an io.Writer that retains the last 16 KiB written to it. The zero value is ready to use,
// and it is safe for concurrent use.
type Tail struct {
	mu  sync.Mutex
	buf []byte
}

// Write implements io.Writer. It never fails.
func (t *Tail) Write(b []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.buf = append(t.buf, b...)
	if excess := len(t.buf) - maxTailSize; excess > 0 {
		t.buf = append(t.buf[:0], t.buf[excess:]...)
	}
	return len(b), nil
}

// String returns the retained output without terminal colors.
func (t *Tail) String() string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return colorPattern.ReplaceAllString(string(t.buf), "")
}

// LastLine returns the last line that is not blank, or "" if there is none.
func (t *Tail) LastLine() string {
	text := strings.TrimSpace(t.String())
	return text[strings.LastIndexByte(text, '\n')+1:]
}

// LastLines returns up to n of the last lines that are not blank, without surrounding white space.
func (t *Tail) LastLines(n int) []string {
	var lines []string
	for line := range strings.Lines(t.String()) {
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return lines[max(0, len(lines)-n):]
}
