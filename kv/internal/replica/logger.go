package replica

import (
	"context"
	"fmt"
	"log/slog"
)

// raftLogger adapts slog to raft.Logger. Raft logs every step of an election or configuration
// change at the info level, so those messages are demoted to debug.
type raftLogger struct{ log *slog.Logger }

func (l *raftLogger) print(level slog.Level, v ...any) {
	if ctx := context.Background(); l.log.Enabled(ctx, level) {
		l.log.Log(ctx, level, "raft", "text", fmt.Sprint(v...))
	}
}

func (l *raftLogger) printf(level slog.Level, format string, v ...any) {
	if ctx := context.Background(); l.log.Enabled(ctx, level) {
		l.log.Log(ctx, level, "raft", "text", fmt.Sprintf(format, v...))
	}
}

func (l *raftLogger) Debug(v ...any)                   { l.print(slog.LevelDebug, v...) }
func (l *raftLogger) Debugf(format string, v ...any)   { l.printf(slog.LevelDebug, format, v...) }
func (l *raftLogger) Info(v ...any)                    { l.print(slog.LevelDebug, v...) }
func (l *raftLogger) Infof(format string, v ...any)    { l.printf(slog.LevelDebug, format, v...) }
func (l *raftLogger) Warning(v ...any)                 { l.print(slog.LevelWarn, v...) }
func (l *raftLogger) Warningf(format string, v ...any) { l.printf(slog.LevelWarn, format, v...) }
func (l *raftLogger) Error(v ...any)                   { l.print(slog.LevelError, v...) }
func (l *raftLogger) Errorf(format string, v ...any)   { l.printf(slog.LevelError, format, v...) }

// Raft calls the following methods when an invariant is violated. Its state may be corrupt, so the
// node must not continue.

func (l *raftLogger) Fatal(v ...any)                 { panic(fmt.Sprint(v...)) }
func (l *raftLogger) Fatalf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
func (l *raftLogger) Panic(v ...any)                 { panic(fmt.Sprint(v...)) }
func (l *raftLogger) Panicf(format string, v ...any) { panic(fmt.Sprintf(format, v...)) }
