package lab_test

import (
	"context"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab/bubble"
)

const maxStandstill = 200 * time.Millisecond

// The programs report their PID, and then behave as the request says.
var (
	impatient = bubble.Program[string, int]{
		Name: "impatient", Main: behave, MaxStandstill: maxStandstill, MaxSilence: time.Second,
	}
	patient = bubble.Program[string, int]{
		Name: "patient", Main: behave, MaxStandstill: time.Hour, MaxSilence: 1000 * time.Hour,
	}
)

func init() {
	impatient.Serve()
	patient.Serve()
}

func behave(ctx context.Context, behavior string, host *bubble.Host[int]) {
	host.Send(os.Getpid())
	switch behavior {
	case "sleep under a mutex":
		sleep := sync.OnceFunc(func() { time.Sleep(time.Millisecond) })
		go sleep()
		sleep()
	case "spin":
		for ctx.Err() == nil {
			time.Sleep(0)
		}
	case "wait":
		<-ctx.Done()
	case "wait with a pulse":
		host.StartPulse(time.Microsecond, func() int { return 0 })
		for ctx.Err() == nil {
			host.InRealTime(func() { time.Sleep(time.Millisecond) })
			time.Sleep(100 * time.Millisecond)
		}
	case "hoard memory":
		const limit = 8 << 20
		hoard := make([]byte, 2*limit)
		host.InRealTime(runtime.GC)
		debug.SetMemoryLimit(limit)
		for ctx.Err() == nil {
			runtime.KeepAlive(hoard)
		}
	case "panic":
		panic(behavior)
	case "work in real time":
		host.InRealTime(func() { time.Sleep(2 * maxStandstill) })
	case "be suspended":
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
		host.InRealTime(func() {})
	}
}

func TestBubbleThatCannotFinishEndsWithItsStacks(t *testing.T) {
	for behavior, want := range map[string]string{
		"sleep under a mutex": bubble.ErrClockStopped.Error(),
		"spin":                bubble.ErrClockStopped.Error(),
		"wait":                bubble.ErrStuck.Error(),
		"panic":               "ended early: exit status 2",
	} {
		var exit *bubble.ExitError
		require.ErrorAs(t, impatient.Run(t.Context(), behavior, nil, func(int) {}), &exit, behavior)
		assert.ErrorContains(t, exit, want, behavior)
		assert.Contains(t, string(exit.Output), "lab_test.behave", behavior)
	}
}

func TestPulseDoesNotHideThatABubbleIsStuck(t *testing.T) {
	messages := 0
	assert.ErrorIs(t, impatient.Run(t.Context(), "wait with a pulse", nil, func(int) { messages++ }), bubble.ErrStuck)
	assert.Greater(t, messages, 1)
}

func TestBubbleIsNotBlamedForRealTime(t *testing.T) {
	for _, behavior := range []string{"work in real time", "be suspended"} {
		ctx, cancel := context.WithCancel(t.Context())
		var resumer sync.WaitGroup
		err := impatient.Run(ctx, behavior, nil, func(pid int) {
			resumer.Go(func() {
				for time.Sleep(2 * maxStandstill); ctx.Err() == nil; time.Sleep(time.Millisecond) {
					_ = syscall.Kill(pid, syscall.SIGCONT)
				}
			})
		})
		cancel()
		resumer.Wait()
		assert.NoError(t, err, behavior)
	}
}

func TestBubbleCanBeInterruptedAndKilled(t *testing.T) {
	interrupt := make(chan struct{})
	assert.NoError(t, patient.Run(t.Context(), "wait", interrupt, func(int) { close(interrupt) }))
	assert.ErrorContains(t, impatient.Run(t.Context(), "sleep under a mutex", interrupt, func(int) {}), "exit status 1")

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	assert.ErrorContains(t, patient.Run(ctx, "sleep under a mutex", nil, func(int) { cancel() }), "killed")
}

func TestBubbleEndsAboveItsMemoryLimit(t *testing.T) {
	assert.ErrorIs(t, impatient.Run(t.Context(), "hoard memory", nil, func(int) {}), bubble.ErrOutOfMemory)
}
