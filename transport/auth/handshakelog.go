package auth

import (
	"log"
	"log/slog"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

// HTTPErrorLog returns a logger for the ErrorLog field of an http.Server. It forwards at most one
// line every ten seconds to l, so that failed TLS handshakes cannot flood the log.
func HTTPErrorLog(l *slog.Logger) *log.Logger { return log.New(newHandshakeLog(l), "", 0) }

// handshakeLog logs at most one failed handshake every ten seconds.
type handshakeLog struct {
	log     *slog.Logger
	limiter rate.Sometimes
}

func newHandshakeLog(log *slog.Logger) *handshakeLog {
	return &handshakeLog{log: log, limiter: rate.Sometimes{Interval: 10 * time.Second}}
}

// record logs a failure of the form "ADDRESS: reason". It ignores health checks that connect and
// then disconnect without sending anything.
func (h *handshakeLog) record(failure string) {
	if !strings.HasSuffix(failure, ": EOF") {
		h.limiter.Do(func() { h.log.Warn("rejected connections", "last", failure) })
	}
}

// Write records one line from the error log of an http.Server.
func (h *handshakeLog) Write(line []byte) (int, error) {
	h.record(strings.TrimPrefix(strings.TrimSpace(string(line)), "http: TLS handshake error from "))
	return len(line), nil
}
