package bubble

import (
	"context"
	"encoding/json"
	"flag"
	"io"
	"os"
	"runtime/pprof"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"raftlab/internal/simcpu"
)

const (
	// beatInterval is the virtual time between two signs that the clock is running.
	beatInterval = time.Millisecond
	// pulseDelay moves a pulse away from the instant of its beat. The timers of a node may share that
	// instant, and the node would then be charged for the pulse.
	pulseDelay = 137 * time.Nanosecond
	// checksPerStandstill is how often the watchdog looks at the clock within Program.MaxStandstill.
	checksPerStandstill = 100
	// An interrupted child must finish within Program.MaxStandstill divided by interruptDivisor.
	interruptDivisor = 4
)

// Host is the part of a child that is outside the bubble. Its methods are safe for concurrent use.
type Host[Message any] struct {
	messages *json.Encoder
	// These channels belong to no bubble, so the clock stands still while a goroutine waits for one.
	calls   chan func()
	returns chan struct{}

	hasAdvanced   atomic.Bool  // the clock has, since the watchdog last looked
	silence       atomic.Int64 // virtual nanoseconds since the last message
	isInterrupted atomic.Bool
	meter         atomic.Pointer[simcpu.Meter]   // nil until StartMeter
	duePulse      atomic.Pointer[func() Message] // nil unless the next beat has to send a pulse
}

// Serve returns at once, unless this process is a child that [Program.Run] has started for p. It then
// runs Main and exits. Call it from an init function, so that it works in every executable that can
// call Run, including tests and the programs of users.
func (p *Program[Request, Message]) Serve() {
	if os.Getenv(programVariable) != p.Name {
		return
	}
	messages := os.NewFile(messageFD, "messages")
	_, _ = messages.WriteString("\n") // if the parent is gone, so is the request
	var request Request
	if err := json.NewDecoder(os.Stdin).Decode(&request); err != nil {
		panic(err)
	}
	h := &Host[Message]{
		messages: json.NewEncoder(messages),
		calls:    make(chan func()),
		returns:  make(chan struct{}),
	}
	go h.watchParent()
	go h.watchClock(p.MaxStandstill)

	realTime := time.Now()
	runInBubble(func() {
		time.Sleep(time.Until(realTime)) // a bubble starts in the year 2000
		ctx, cancel := context.WithCancel(context.Background())
		go h.beat(p.MaxSilence, cancel)
		p.Main(ctx, request, h)
		h.InRealTime(func() { os.Exit(0) }) // with the race detector, that takes a second
	})
}

// runInBubble calls fn in a bubble, which only a test can create. It does not return.
func runInBubble(fn func()) {
	_ = flag.CommandLine.Parse(nil) // or package testing would parse the arguments of main
	test := func(t *testing.T) { synctest.Test(t, func(*testing.T) { fn() }) }
	matchAll := func(_, _ string) (bool, error) { return true, nil }
	testing.Main(matchAll, []testing.InternalTest{{Name: "Bubble", F: test}}, nil, nil)
}

// InRealTime calls fn outside the bubble, where timeouts expire while it computes. That takes no virtual
// time, and does not count as a standstill. fn must not use h, or the bubble's channels and timers.
func (h *Host[Message]) InRealTime(fn func()) {
	h.calls <- fn
	<-h.returns
	h.meter.Load().Skip()
}

// StartMeter returns a meter for the CPU time of the child, whose garbage it collects from then on as often
// as the given number of raftkv nodes would. The host's own work is free. Call it at most once.
func (h *Host[Message]) StartMeter(nodes int) *simcpu.Meter {
	h.meter.Store(simcpu.NewMeter(&process{nodes: int64(nodes)}))
	return h.meter.Load()
}

// Send passes a message to the parent. It panics if the parent is gone.
func (h *Host[Message]) Send(m Message) {
	h.silence.Store(0)
	h.write(m)
}

// StartPulse sends the result of pulse to the parent once per interval of real time, as long as the clock
// advances. pulse runs in the bubble, and no node is charged for it. These messages are no sign of progress,
// so [Program.MaxSilence] ignores them. Call it at most once.
func (h *Host[Message]) StartPulse(interval time.Duration, pulse func() Message) {
	h.InRealTime(func() {
		go func() {
			for range time.Tick(interval) {
				h.duePulse.Store(&pulse)
			}
		}()
	})
}

func (h *Host[Message]) write(m Message) {
	h.InRealTime(func() { // the write blocks if the parent is suspended
		if err := h.messages.Encode(m); err != nil {
			panic(err)
		}
	})
}

// beat runs in the bubble, because nothing outside can read its clock or cancel its contexts.
func (h *Host[Message]) beat(maxSilence time.Duration, interrupt func()) {
	for time.Duration(h.silence.Add(int64(beatInterval))) <= maxSilence {
		time.Sleep(beatInterval)
		h.hasAdvanced.Store(true)
		h.meter.Load().Skip()
		if pulse := h.duePulse.Swap(nil); pulse != nil {
			time.AfterFunc(pulseDelay, func() { h.write((*pulse)()) })
		}
		if h.isInterrupted.Load() {
			interrupt()
		}
	}
	h.InRealTime(func() { exitWithStacks(exitStuck) })
}

// watchParent waits until the parent closes stdin or dies.
func (h *Host[Message]) watchParent() {
	_, _ = io.Copy(io.Discard, os.Stdin)
	h.isInterrupted.Store(true)
}

// watchClock is the watchdog. It also makes the calls of InRealTime, and so cannot count their time.
//
// The wall clock would blame the bubble for a busy machine. So the watchdog counts the CPU time while
// the bubble has work to do, and its own ticks otherwise, of which a suspended process gets none.
func (h *Host[Message]) watchClock(maxStandstill time.Duration) {
	interval := maxStandstill / checksPerStandstill
	ticks := time.Tick(interval)
	var standstill, sinceInterrupt time.Duration
	for standstill < maxStandstill {
		if sinceInterrupt >= maxStandstill/interruptDivisor {
			os.Exit(1)
		}
		before := cpuTime()
		select {
		case fn := <-h.calls:
			fn()
			h.returns <- struct{}{}
		case <-ticks:
			if isOutOfMemory() {
				os.Exit(exitOutOfMemory)
			}
			spent := interval
			if hasRunnableGoroutines() {
				spent = cpuTime() - before
			}
			standstill += spent
			if h.hasAdvanced.Swap(false) {
				standstill = 0
			}
			if h.isInterrupted.Load() {
				sinceInterrupt += spent
			}
		}
	}
	exitWithStacks(exitStopped)
}

// hasRunnableGoroutines reports whether any other goroutine has work to do, given GOMAXPROCS=1.
func hasRunnableGoroutines() bool { return readMetric("/sched/goroutines/runnable:goroutines") > 0 }

// isOutOfMemory reports whether the garbage collector can no longer keep the memory limit. That limit is
// soft, so the process would go on until it had filled the machine.
func isOutOfMemory() bool {
	return readMetric("/gc/heap/live:bytes") > readMetric("/gc/gomemlimit:bytes")
}

func exitWithStacks(code int) {
	_ = pprof.Lookup("goroutine").WriteTo(os.Stderr, 2) // debug=2 selects the format of a panic
	os.Exit(code)
}
