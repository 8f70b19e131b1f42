package child

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"raftlab/internal/simcpu"
)

// checksPerLimit is how often a watchdog looks within the time that it allows.
const checksPerLimit = 100

// Self is a child's view of its own process. Its methods are safe for concurrent use.
type Self[Message any] struct {
	clock  Clock
	limits Limits

	mu     sync.Mutex // guards frames, and is never taken in the bubble
	frames *json.Encoder
	// interrupted is closed when the parent closes its end of the request, or dies.
	interrupted chan struct{}

	// The other fields are for virtual time. These channels belong to no bubble, so the clock stands still while a
	// goroutine waits for one.
	calls   chan func()
	returns chan struct{}

	hasAdvanced   atomic.Bool  // the clock has, since the watchdog last looked
	silence       atomic.Int64 // virtual nanoseconds since the last message
	isInterrupted atomic.Bool
	meter         atomic.Pointer[simcpu.Meter]   // nil until StartMeter
	duePulse      atomic.Pointer[func() Message] // nil unless the next beat has to send a pulse
}

// Serve returns at once, unless this process is a child that [Program.Run] has started for p. It then calls main,
// whose ctx is canceled by an interrupt, and exits. If an init function calls Serve, it works in every executable
// that can call Run, including tests and the programs of users.
func (p *Program[Request, Message]) Serve(main func(ctx context.Context, request Request, self *Self[Message])) {
	if os.Getenv(programVariable) != p.Name {
		return
	}
	syscall.CloseOnExec(frameFD)
	syscall.CloseOnExec(requestFD)
	request := os.NewFile(requestFD, "request")
	var order Order[Request]
	if err := json.NewDecoder(request).Decode(&order); err != nil {
		panic(err)
	}
	s := &Self[Message]{
		clock:       order.Clock,
		limits:      order.Limits,
		frames:      json.NewEncoder(os.NewFile(frameFD, "frames")),
		interrupted: make(chan struct{}),
		calls:       make(chan func()),
		returns:     make(chan struct{}),
	}
	s.writeFrame(frame[Message]{})
	go func() {
		_, _ = io.Copy(io.Discard, request)
		s.isInterrupted.Store(true)
		close(s.interrupted)
	}()

	run := s.runInRealTime
	if s.clock == Virtual {
		run = s.runInBubble
	}
	run(func(ctx context.Context) {
		main(ctx, order.Request, s)
		s.InRealTime(func() { s.exit(finished, "") }) // with the race detector, that takes a second
	})
}

// runInRealTime calls fn under a watchdog for memory and interrupts. The parent watches for silence.
func (s *Self[Message]) runInRealTime(fn func(context.Context)) {
	// Without a limit, the heap could double between two collections, and fill the machine before the watchdog knows.
	debug.SetMemoryLimit(min(s.limits.Memory, debug.SetMemoryLimit(-1)))
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		for range time.Tick(s.limits.Standstill / checksPerLimit) {
			s.checkMemory()
		}
	}()
	go func() {
		<-s.interrupted
		cancel()
		time.Sleep(s.limits.Standstill)
		os.Exit(1)
	}()
	fn(ctx)
}

// InRealTime calls fn where timeouts expire while it computes. That takes no virtual time, and does not count as a
// standstill. fn must not use s, or the bubble's channels and timers.
func (s *Self[Message]) InRealTime(fn func()) {
	if s.clock == Real {
		fn()
		return
	}
	s.calls <- fn
	<-s.returns
	s.meter.Load().Skip()
}

// Send passes a message to the parent. It panics if the parent is gone.
func (s *Self[Message]) Send(m Message) {
	s.silence.Store(0)
	s.write(m)
}

// Note adds a line of its own to the output; see [Between].
func (s *Self[Message]) Note(text string) {
	s.InRealTime(func() { _, _ = os.Stderr.WriteString(notePrefix + text + "\n") })
}

func (s *Self[Message]) write(m Message) {
	s.InRealTime(func() { s.writeFrame(frame[Message]{Message: &m}) }) // it blocks if the parent is suspended
}

func (s *Self[Message]) writeFrame(f frame[Message]) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.frames.Encode(f); err != nil {
		panic(err)
	}
}

// checkMemory exits if the garbage collector can no longer keep the memory limit. That limit is soft, so the
// process would go on until it had filled the machine.
func (s *Self[Message]) checkMemory() {
	if readMetric("/gc/heap/live:bytes") > s.limits.Memory {
		s.exit(outOfMemory, "")
	}
}

// exit tells the parent why the child ends. It must not be called in the bubble.
func (s *Self[Message]) exit(e ending, detail string) {
	s.writeFrame(frame[Message]{Ending: e, Detail: detail})
	os.Exit(0)
}
