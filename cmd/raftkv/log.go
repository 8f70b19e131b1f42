package main

import (
	"fmt"
	"io"
	"sync/atomic"
	"time"
)

// logWriter writes log lines on its own goroutine, so that a full pipe or a paused terminal can't
// block a node. It queues up to 1,024 lines and drops any more.
type logWriter struct {
	lines   chan []byte // a nil line stops the goroutine
	dropped atomic.Uint64
	done    chan struct{}
}

func newLogWriter(w io.Writer) *logWriter {
	l := &logWriter{lines: make(chan []byte, 1024), done: make(chan struct{})}
	go func() {
		defer close(l.done)
		for line := range l.lines {
			if line == nil {
				return
			}
			_, _ = w.Write(line) // the node keeps running even if the log is lost
			if n := l.dropped.Swap(0); n > 0 {
				_, _ = fmt.Fprintf(w, "raftkv: dropped %d log lines: stderr was not being read\n", n)
			}
		}
	}()
	return l
}

// Write implements io.Writer. It never blocks.
func (l *logWriter) Write(line []byte) (int, error) {
	select {
	case l.lines <- append([]byte{}, line...):
	default:
		l.dropped.Add(1)
	}
	return len(line), nil
}

// close flushes the queued lines, waiting at most one second.
func (l *logWriter) close() {
	go func() { l.lines <- nil }() // blocks if the log is not being read
	select {
	case <-l.done:
	case <-time.After(time.Second):
	}
}
