package testutil

import (
	"bytes"
	"log/slog"
	"sync"
)

// LogBuffer collects log output. The zero value is ready to use, and it is safe for concurrent use.
type LogBuffer struct {
	mu     sync.Mutex
	logged bytes.Buffer
}

// Logger returns a logger that writes text to the buffer.
func (l *LogBuffer) Logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

// Write implements io.Writer.
func (l *LogBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.logged.Write(p)
}

// Count returns how often the output contains text.
func (l *LogBuffer) Count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Count(l.logged.Bytes(), []byte(text))
}
