package printable

import (
	"io"
	"os"
	"sync"

	"golang.org/x/term"
	"golang.org/x/text/runes"
	"golang.org/x/text/transform"
)

// NewWriter returns a writer that passes text on to w, with the replacements of [Line] for all control characters but
// newlines and tabs. A character may span several writes. The writer is safe for concurrent use.
func NewWriter(w io.Writer) io.Writer {
	keepLayout := func(r rune) rune {
		if r == '\n' || r == '\t' {
			return r
		}
		return replaceControl(r)
	}
	return &writer{out: w, filter: transform.NewWriter(w, runes.Map(keepLayout))}
}

type writer struct {
	out io.Writer

	mu     sync.Mutex
	filter io.Writer // writes to out
}

func (w *writer) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.filter.Write(p)
}

// File returns the file that w is, or that it writes to if it comes from [NewWriter]. It returns nil for other writers.
func File(w io.Writer) *os.File {
	if filtered, ok := w.(*writer); ok {
		w = filtered.out
	}
	file, _ := w.(*os.File)
	return file
}

// Terminal returns the [File] of w if that is a terminal, and otherwise nil. It takes escape codes, so the caller
// must make its text printable.
func Terminal(w io.Writer) *os.File {
	if file := File(w); file != nil && term.IsTerminal(int(file.Fd())) {
		return file
	}
	return nil
}
