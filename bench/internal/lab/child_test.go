package lab_test

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/lab/child"
	"raftlab/internal/testutil"
)

const maxStandstill = 200 * time.Millisecond

var (
	// program reports a PID, and then behaves as the request says.
	program = child.Program[string, int]{Name: "test"}

	impatient = child.Limits{Standstill: maxStandstill, Silence: time.Second, Memory: 1 << 30}
	patient   = child.Limits{Standstill: time.Hour, Silence: 1000 * time.Hour, Memory: 1 << 30}

	clocks = []child.Clock{child.Virtual, child.Real}

	// outsideOfBubble is never ready.
	outsideOfBubble = make(chan struct{})
)

func init() { program.Serve(behave) }

func order(behavior string, clock child.Clock, limits child.Limits) child.Order[string] {
	return child.Order[string]{Request: behavior, Clock: clock, Limits: limits}
}

func runChild(t *testing.T, behavior string, clock child.Clock, limits child.Limits) (output string, err error) {
	return program.Run(t.Context(), order(behavior, clock, limits), nil, func(int) {})
}

func behave(ctx context.Context, behavior string, self *child.Self[int]) {
	self.Send(os.Getpid())
	switch behavior {
	case "sleep under a mutex":
		var mu sync.Mutex
		go sleepUnder(&mu)
		sleepUnder(&mu)
	case "spin":
		for ctx.Err() == nil {
			time.Sleep(0)
		}
	case "accept":
		listener, _ := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
		_, _ = listener.Accept()
	case "wait outside":
		<-outsideOfBubble
	case "wait":
		<-ctx.Done()
	case "ignore the interrupt":
		select {}
	case "wait with a pulse":
		self.StartPulse(time.Microsecond, func() int { return 0 })
		for ctx.Err() == nil {
			self.InRealTime(func() { time.Sleep(time.Millisecond) })
			time.Sleep(100 * time.Millisecond)
		}
	case "hoard memory":
		hoard := make([]byte, 2*smallMemory)
		self.InRealTime(runtime.GC)
		<-ctx.Done()
		runtime.KeepAlive(hoard)
	case "panic":
		log.Print("panic: one that was recovered")
		panic("first line\nsecond line")
	case "exit":
		os.Exit(0)
	case "log.Fatal":
		log.SetFlags(0)
		log.Fatal("no\x1b space")
	case "print":
		self.Note("begin")
		for i := range 3000 {
			fmt.Printf("%04d%s\n", i, strings.Repeat(".", 995))
		}
	case "print the arguments":
		fmt.Print(os.Args[0])
	case "note":
		self.Note("begin")
	case "start a process":
		cmd := exec.CommandContext(context.WithoutCancel(ctx), "sleep", "1000")
		_ = cmd.Start()
		self.Send(cmd.Process.Pid)
	case "work in real time":
		self.InRealTime(func() { time.Sleep(2 * maxStandstill) })
	case "be suspended":
		_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
		self.InRealTime(func() {})
	}
}

func sleepUnder(mu *sync.Mutex) {
	mu.Lock()
	defer mu.Unlock()
	time.Sleep(time.Millisecond)
}

func TestBubbleThatCannotFinishEndsWithItsStacks(t *testing.T) {
	testutil.SkipIfShort(t)
	for behavior, want := range map[string]string{
		"sleep under a mutex": `waits for a mutex in lab_test.sleepUnder \(child_test.go:\d+\).*held across Sleep in`,
		"spin":                "stood still because a goroutine never stops computing in lab_test.behave",
		"accept":              "stood still because a goroutine waits for a real socket or pipe in lab_test.behave",
		"wait outside":        "waits for something that was created before the trial, in lab_test.behave",
		"wait":                child.ErrStuck.Error(),
	} {
		output, err := runChild(t, behavior, child.Virtual, impatient)
		require.Error(t, err, behavior)
		assert.Regexp(t, want, err.Error(), behavior)
		assert.Contains(t, output, "lab_test.behave", behavior)
	}
}

func TestChildThatHangsInRealTimeEndsWithItsStacks(t *testing.T) {
	limits := patient
	limits.Silence = 100 * time.Millisecond
	output, err := runChild(t, "wait", child.Real, limits)
	require.ErrorIs(t, err, child.ErrStuck)
	assert.Contains(t, output, "SIGQUIT")
}

func TestChildThatExitsSaysWhy(t *testing.T) {
	for _, clock := range testutil.FewIfShort(t, clocks) {
		for behavior, want := range map[string]string{
			"panic":     "(panic: first line",
			"exit":      "(exit status 0)",
			"log.Fatal": "(exit status 1; its last line was: no space)",
		} {
			_, err := runChild(t, behavior, clock, patient)
			require.ErrorIs(t, err, child.ErrExited, behavior)
			assert.ErrorContains(t, err, want)
		}
	}
}

func TestOutputOfAChildIsBounded(t *testing.T) {
	output, err := runChild(t, "print", child.Real, patient)
	require.NoError(t, err)
	assert.True(t, strings.HasPrefix(output, "raftbench: begin\n0000."))
	assert.Contains(t, output, ".\nraftbench: 1690000 bytes are left out here\n1952.")
	assert.Equal(t, 3000-1690, strings.Count(output, ".\n"))

	output, err = runChild(t, "note", child.Real, patient)
	require.NoError(t, err)
	assert.Empty(t, output)
}

// A program with flags of its own removes them from os.Args, but its child needs them to set up the same systems.
func TestChildGetsTheOriginalArguments(t *testing.T) {
	original := os.Args
	t.Cleanup(func() { os.Args = original })
	os.Args = []string{"changed"}
	output, err := runChild(t, "print the arguments", child.Real, patient)
	require.NoError(t, err)
	assert.Equal(t, original[0], output)
}

// If the child ran the tests again, this one would start the next child.
func TestChildThatIsNotServedRunsNoTests(t *testing.T) {
	unserved := child.Program[string, int]{Name: "unserved", NeedsMain: true}
	output, err := unserved.Run(t.Context(), order("", child.Real, patient), nil, func(int) {})
	require.ErrorIs(t, err, child.ErrNotServed)
	assert.Contains(t, output, "no tests to run")
}

func TestChildLeavesNoProcessBehind(t *testing.T) {
	testutil.SkipWithoutProc(t)
	var pid int
	_, err := program.Run(t.Context(), order("start a process", child.Real, patient), nil, func(p int) { pid = p })
	require.NoError(t, err)
	assert.Eventually(t, func() bool {
		p, _ := procfs.NewProc(pid)
		stat, err := p.Stat()
		return err != nil || stat.State == "Z"
	}, time.Minute, time.Millisecond)
}

func TestPulseDoesNotHideThatABubbleIsStuck(t *testing.T) {
	messages := 0
	_, err := program.Run(t.Context(), order("wait with a pulse", child.Virtual, impatient), nil, func(int) { messages++ })
	require.ErrorIs(t, err, child.ErrStuck)
	assert.Greater(t, messages, 1)
}

func TestBubbleIsNotBlamedForRealTime(t *testing.T) {
	for _, behavior := range []string{"work in real time", "be suspended"} {
		ctx, cancel := context.WithCancel(t.Context())
		var resumer sync.WaitGroup
		_, err := program.Run(ctx, order(behavior, child.Virtual, impatient), nil, func(pid int) {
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

func TestChildCanBeInterruptedAndKilled(t *testing.T) {
	const hang = "ignore the interrupt"
	for _, clock := range clocks {
		interrupt := func(behavior string, limits child.Limits) error {
			interrupt := make(chan struct{})
			_, err := program.Run(t.Context(), order(behavior, clock, limits), interrupt, func(int) { close(interrupt) })
			return err
		}
		require.NoError(t, interrupt("wait", patient))
		limits := patient
		limits.Standstill = maxStandstill
		require.ErrorContains(t, interrupt(hang, limits), "exit status 1")

		ctx, cancel := context.WithCancel(t.Context())
		_, err := program.Run(ctx, order(hang, clock, patient), nil, func(int) { cancel() })
		cancel()
		assert.ErrorContains(t, err, "killed")
	}
}

const smallMemory = 8 << 20

func TestChildEndsAboveItsMemoryLimit(t *testing.T) {
	for _, clock := range clocks {
		limits := patient
		limits.Standstill, limits.Memory = time.Second, smallMemory
		_, err := runChild(t, "hoard memory", clock, limits)
		assert.ErrorIs(t, err, child.ErrOutOfMemory)
	}
}
