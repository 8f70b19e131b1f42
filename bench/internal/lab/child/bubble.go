package child

import (
	"context"
	"flag"
	"os"
	"runtime/debug"
	"runtime/pprof"
	"strings"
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
	// idleChecks is the number of consecutive checks for which the clock may stand still without any work to do.
	idleChecks = checksPerLimit / 10
	// An interrupted child must finish within Limits.Standstill divided by interruptDivisor.
	interruptDivisor = 4
)

// runInBubble calls fn in a bubble, which only a test can create. It does not return.
func (s *Self[Message]) runInBubble(fn func(context.Context)) {
	debug.SetMemoryLimit(s.limits.Memory)
	go s.watchClock()
	realTime := time.Now()
	inBubble := func(*testing.T) {
		time.Sleep(time.Until(realTime)) // a bubble starts in the year 2000
		ctx, cancel := context.WithCancel(context.Background())
		go s.beat(cancel)
		fn(ctx)
	}

	if !flag.Parsed() {
		_ = flag.CommandLine.Parse(nil) // or package testing would parse the arguments of main
	}
	test := func(t *testing.T) { synctest.Test(t, inBubble) }
	matchAll := func(_, _ string) (bool, error) { return true, nil }
	testing.Main(matchAll, []testing.InternalTest{{Name: "Bubble", F: test}}, nil, nil)
}

// StartMeter returns a meter for the CPU time of a child in virtual time, whose garbage it collects from then on as
// often as the given number of raftkv nodes would. The work of s is free. Call it at most once.
func (s *Self[Message]) StartMeter(nodes int) *simcpu.Meter {
	s.meter.Store(simcpu.NewMeter(&process{nodes: int64(nodes)}))
	return s.meter.Load()
}

// StartPulse sends the result of pulse to the parent once per interval of real time, as long as the virtual clock
// advances. pulse runs in the bubble, and no node is charged for it. These messages are no sign of progress,
// so [Limits.Silence] ignores them. Call it at most once.
func (s *Self[Message]) StartPulse(interval time.Duration, pulse func() Message) {
	s.InRealTime(func() {
		go func() {
			for range time.Tick(interval) {
				s.duePulse.Store(&pulse)
			}
		}()
	})
}

// beat runs in the bubble, because nothing outside can read its clock or cancel its contexts.
func (s *Self[Message]) beat(interrupt func()) {
	for time.Duration(s.silence.Add(int64(beatInterval))) <= s.limits.Silence {
		time.Sleep(beatInterval)
		s.hasAdvanced.Store(true)
		s.meter.Load().Skip()
		if pulse := s.duePulse.Swap(nil); pulse != nil {
			time.AfterFunc(pulseDelay, func() { s.write((*pulse)()) })
		}
		if s.isInterrupted.Load() {
			interrupt()
		}
	}
	s.InRealTime(func() {
		_, _ = os.Stderr.WriteString(allStacks())
		s.exit(stuck, "")
	})
}

// watchClock is the watchdog. It also makes the calls of InRealTime, and so cannot count their time.
//
// The wall clock would blame the bubble for a busy machine. So the watchdog counts the CPU time while
// the bubble has work to do, and its own ticks otherwise, of which a suspended process gets none.
func (s *Self[Message]) watchClock() {
	limit := s.limits.Standstill
	interval := limit / checksPerLimit
	ticks := time.Tick(interval)
	var standstill, sinceInterrupt time.Duration
	for idle := 0; standstill < limit; {
		if sinceInterrupt >= limit/interruptDivisor {
			os.Exit(1)
		}
		before := cpuTime()
		select {
		case fn := <-s.calls:
			fn()
			s.returns <- struct{}{}
			idle = 0
			continue
		case <-ticks:
		}

		s.checkMemory()
		spent := interval
		if idle++; hasRunnableGoroutines() {
			spent, idle = cpuTime()-before, 0
		}
		standstill += spent
		if s.hasAdvanced.Swap(false) {
			standstill, idle = 0, 0
		}
		if s.isInterrupted.Load() {
			sinceInterrupt += spent
		}
		if idle > 0 && idle%idleChecks == 0 && !parseBubble(allStacks()).mayContinue() {
			break
		}
	}
	stacks := allStacks()
	_, _ = os.Stderr.WriteString(stacks)
	s.exit(clockStopped, parseBubble(stacks).explainStandstill())
}

// hasRunnableGoroutines reports whether any other goroutine has work to do, given GOMAXPROCS=1.
func hasRunnableGoroutines() bool { return readMetric("/sched/goroutines/runnable:goroutines") > 0 }

func allStacks() string {
	var stacks strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&stacks, 2) // debug=2 selects the format of a panic
	return stacks.String()
}
