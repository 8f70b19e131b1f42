package auth

import (
	"log"
	"log/slog"
	"strings"
	"time"

	"golang.org/x/time/rate"
)

// refusals logs a failed handshake every ten seconds.
type refusals struct {
	log  *slog.Logger
	some rate.Sometimes
}

func newHandshakeLog(log *slog.Logger) *refusals {
	return &refusals{log, rate.Sometimes{Interval: 10 * time.Second}}
}

// record logs "ADDRESS: reason". It leaves out probes that connect and say nothing.
func (r *refusals) record(text string) {
	if !strings.HasSuffix(text, ": EOF") {
		r.some.Do(func() { r.log.Warn("refused connections", "last", text) })
	}
}

// Write takes a line of the log of an http.Server.
func (r *refusals) Write(line []byte) (int, error) {
	r.record(strings.TrimPrefix(strings.TrimSpace(string(line)), "http: TLS handshake error from "))
	return len(line), nil
}

// HTTPErrorLog returns the log of an HTTP port, for some of its lines.
func HTTPErrorLog(l *slog.Logger) *log.Logger { return log.New(newHandshakeLog(l), "", 0) }
