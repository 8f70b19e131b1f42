package cli

import (
	"context"
	"os"
	"os/signal"
	"runtime/pprof"
	"syscall"
	"time"
)

// SignalContext returns a context that is canceled by SIGINT, SIGTERM, SIGHUP or SIGQUIT, so that
// the program can clean up. SIGQUIT also prints the stacks of all goroutines, as it does in any Go
// program. Under nohup, SIGHUP remains ignored.
//
// Another signal kills the program, but only if it arrives at least one second after the first,
// because timeout(1) signals twice: first its child and then the whole process group. SIGHUP never
// kills the program, because a closing terminal and its shell both send it.
func SignalContext() context.Context {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM, syscall.SIGQUIT)
	if !signal.Ignored(syscall.SIGHUP) {
		signal.Notify(signals, syscall.SIGHUP)
		signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP) // keeps SIGHUP caught after signal.Stop
	}
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		first := <-signals
		time.AfterFunc(time.Second, func() { signal.Stop(signals) })
		if first == syscall.SIGQUIT {
			_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // debug=2 selects the format of a panic
		}
		cancel()
	}()
	return ctx
}

// IgnoreSIGPIPE keeps the process alive when the reader of stdout or stderr goes away. By default,
// the next write would kill it.
func IgnoreSIGPIPE() { signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) }
