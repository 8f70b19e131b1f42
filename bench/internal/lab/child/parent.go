// Package child runs a function in a child process of the same executable, in virtual or in real time. Whatever the
// function does, the parent learns how it has ended, and no process is left behind.
//
// For virtual time, the child holds one bubble of testing/synctest, whose clock advances only while all of its
// goroutines wait. Signals stay with the parent, which can end a child whatever state it is in.
//
//	parent ── the request as JSON on file descriptor 4, which it closes to interrupt ──► child
//	       ◄── frames as JSON on file descriptor 3, any output on stdout and stderr ───
package child

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"raftlab/internal/subprocess"
)

const (
	// programVariable is the environment variable that tells a child which Program to run.
	programVariable = "RAFTBENCH_CHILD"
	// These are exec.Cmd.ExtraFiles. The standard streams belong to the code that the child runs.
	frameFD   = 3
	requestFD = 4
	// patience is how long the parent waits for a child that has no watchdog yet, or whose watchdog gets no CPU
	// time: until it calls Serve, and until it exits after an interrupt.
	patience = time.Minute
	// outputDelay is how long the parent waits for the last output of a child that is ending.
	outputDelay = 3 * time.Second
)

var (
	// ErrNotServed means that a child has not called [Program.Serve].
	ErrNotServed = errors.New("the process of the trial did not reach raftbench.Main")
	// ErrClockStopped means that a child has exceeded [Limits.Standstill].
	ErrClockStopped = errors.New("the simulated clock stood still")
	// ErrStuck means that a child has exceeded [Limits.Silence].
	ErrStuck = errors.New("the trial made no progress")
	// ErrOutOfMemory means that a child has exceeded [Limits.Memory].
	ErrOutOfMemory = errors.New("the trial ran out of memory")
	// ErrExited means that a child has crashed, has been killed, or has called os.Exit.
	ErrExited = errors.New("the process of the trial ended early")
)

// Program is a function that runs in child processes. Its request and its messages must survive
// encoding as JSON.
type Program[Request, Message any] struct {
	// Name tells the programs of an executable apart.
	Name string
	// NeedsMain says that Serve is called by the executable's main function or TestMain, instead of by an init
	// function. The child then starts with the arguments, environment and directory that the parent started with.
	NeedsMain bool
}

// Clock is the time in which a child runs.
type Clock int

const (
	// Virtual starts at the real time. The child uses one core.
	Virtual Clock = iota
	// Real leaves the child all cores.
	Real
)

// Limits says when a child is given up.
type Limits struct {
	// Standstill is the real time for which the virtual clock may stand still. If no goroutine has work to do, a tenth
	// of it is enough to give up. Time in which the child is suspended or waits for a CPU does not count.
	// An interrupted child must finish within a quarter of it in virtual time, and within all of it in real time.
	Standstill time.Duration
	// Silence is the time that may pass on the child's clock without a message.
	Silence time.Duration
	// Memory is the largest live heap, in bytes.
	Memory int64
}

// Order is what a child is started for.
type Order[Request any] struct {
	Request Request
	Clock   Clock
	Limits  Limits
}

// frame is what a child sends to its parent. The first one is empty, and says that it has called Serve.
type frame[Message any] struct {
	Message *Message `json:",omitempty"`
	// Ending is set in the last frame. An exit code could also come from the code that the child runs.
	Ending ending `json:",omitempty"`
	Detail string `json:",omitempty"` // completes the error of the ending
}

// ending is a reason for which a child exits on purpose.
type ending int

const (
	finished ending = iota + 1
	clockStopped
	stuck
	outOfMemory
)

// Run starts a child, passes each of its messages to receive, and returns once it has exited. Closing interrupt asks
// the child to finish, and canceling ctx kills it. Run is safe for concurrent use.
//
// output is the start and the end of what the child has printed, which includes its stacks after [ErrClockStopped]
// and [ErrStuck]. If a child that has started does not finish, err wraps one of this package's errors.
func (p *Program[Request, Message]) Run(
	ctx context.Context, order Order[Request], interrupt <-chan struct{}, receive func(Message),
) (output string, err error) {
	if os.Getenv(programVariable) != "" { // each generation would start the next one
		return "", ErrNotServed
	}
	input, err := json.Marshal(order)
	if err != nil {
		return "", err
	}
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	c := &connection{}
	if err := c.start(ctx, p.command(order.Clock)); err != nil {
		return "", fmt.Errorf("start the process of the trial: %w", err)
	}
	defer c.close()
	go c.sendRequest(ctx, input, interrupt, kill)
	go c.watch(ctx, order.Clock, order.Limits, kill)

	last, err := readFrames(c, receive)
	if !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
		kill()
		<-c.exited
		return c.output.String(), fmt.Errorf("read from the process of the trial: %w", err)
	}
	<-c.exited
	output = c.output.String()
	return output, c.outcome(last.Ending, last.Detail, output)
}

// readFrames passes on the messages of a child until reading fails. It returns the frame with the ending, if any.
func readFrames[Message any](c *connection, receive func(Message)) (last frame[Message], err error) {
	for decoder := json.NewDecoder(c.frames); ; {
		var f frame[Message]
		if err := decoder.Decode(&f); err != nil {
			return last, err
		}
		c.isServed.Store(true)
		c.hasSent.Store(true)
		if f.Message != nil {
			receive(*f.Message)
		}
		if f.Ending != 0 {
			last = f
		}
	}
}

// command says how a process is started.
type command struct {
	args, env []string
	dir       string // "" for the current directory
}

// ownCommand is the command of this process, before main could change it. A program with flags of its own removes
// them from os.Args, for example.
var ownCommand = func() command {
	dir, _ := os.Getwd() // if it is gone, no relative path works anyway
	return command{args: slices.Clone(os.Args), env: os.Environ(), dir: dir}
}()

func (p *Program[Request, Message]) command(clock Clock) command {
	c := command{args: ownCommand.args[:1], env: subprocess.MinimalEnv()}
	if p.NeedsMain { // it has to take the same path through main as this process
		c = ownCommand
	}
	if p.NeedsMain && testing.Testing() {
		c.args = []string{c.args[0], "-test.run=^$"} // if TestMain does not serve it, it must not run the tests again
		c.env = os.Environ()                         // nor does it repeat their calls of Setenv
	}
	c.env = append(slices.Clip(c.env), programVariable+"="+p.Name)
	if clock == Virtual { // few goroutines are runnable at once, so further threads would mostly wake each other
		c.env = append(c.env, "GOMAXPROCS=1")
	}
	return c
}

// connection is the parent's end of a child process.
type connection struct {
	cmd             *exec.Cmd
	request, frames *os.File
	exited          chan struct{} // closed once cmd.ProcessState and output are final
	output          excerpt

	isServed atomic.Bool // the child has sent its first frame
	hasSent  atomic.Bool // it has sent one since watch last looked
	isHung   atomic.Bool // watch has ended it
}

func (c *connection) start(ctx context.Context, cmd command) error {
	path, err := executable()
	if err != nil {
		return err
	}
	var frames, request *os.File // the child's ends, of which it gets its own copies
	if c.frames, frames, err = os.Pipe(); err == nil {
		request, c.request, err = os.Pipe()
	}
	defer func() { _, _ = frames.Close(), request.Close() }()
	if err == nil {
		c.cmd = exec.CommandContext(ctx, path) //nolint:gosec // it is this program
		c.cmd.Args, c.cmd.Env, c.cmd.Dir = cmd.args, cmd.env, cmd.dir
		c.cmd.SysProcAttr = subprocess.Attributes()
		c.cmd.ExtraFiles = []*os.File{frames, request}
		c.cmd.Stdout, c.cmd.Stderr = &c.output, &c.output
		c.cmd.WaitDelay = outputDelay // a process that the child has started may hold the pipe open
		err = c.cmd.Start()
	}
	if err != nil {
		c.close()
		return err
	}

	c.exited = make(chan struct{})
	go func() {
		defer close(c.exited)
		_ = c.cmd.Wait()                                                // cmd.ProcessState has the result
		_ = subprocess.SignalGroups(syscall.SIGKILL, c.cmd.Process.Pid) // whatever it has started
	}()
	return nil
}

// close closes the pipes, which may be nil or closed already.
func (c *connection) close() { _, _ = c.request.Close(), c.frames.Close() }

// executable returns a path to this program. On Linux, it leads to the same build even if the user
// replaces the file during a run.
func executable() (string, error) {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe", nil
	}
	return os.Executable()
}

// sendRequest also passes on an interrupt.
func (c *connection) sendRequest(ctx context.Context, input []byte, interrupt <-chan struct{}, kill func()) {
	_, _ = c.request.Write(input) // if the child has exited, outcome says why
	select {
	case <-interrupt:
	case <-ctx.Done():
		return
	}
	_ = c.request.Close()
	if !c.isServed.Load() { // it has measured nothing
		kill()
	}
	time.AfterFunc(patience, kill)
}

// watch ends a child that does not call Serve, or that falls silent in real time. In virtual time, only the child can
// tell. watch counts its own ticks, of which a suspended parent gets none.
func (c *connection) watch(ctx context.Context, clock Clock, limits Limits, kill func()) {
	interval := min(limits.Silence, patience) / checksPerLimit
	ticks := time.Tick(interval)
	for silence, limit := time.Duration(0), patience; silence < limit; silence += interval {
		select {
		case <-ticks:
		case <-ctx.Done():
			return
		}
		if c.hasSent.Swap(false) {
			if clock == Virtual {
				return
			}
			silence, limit = 0, limits.Silence
		}
	}
	c.isHung.Store(true)
	_ = c.cmd.Process.Signal(syscall.SIGQUIT) // the runtime prints the stacks and exits, unless it already has
	time.AfterFunc(outputDelay, kill)
}

// outcome returns the error of a child that has exited.
func (c *connection) outcome(e ending, detail, output string) error {
	state := c.cmd.ProcessState
	switch {
	case e == finished && state.Success(): // the race detector changes the exit code
		return nil
	case e == clockStopped:
		return fmt.Errorf("%w%s", ErrClockStopped, detail)
	case e == outOfMemory:
		return ErrOutOfMemory
	case c.isHung.Load() && !c.isServed.Load():
		return fmt.Errorf("%w within %v", ErrNotServed, patience)
	case e == stuck, c.isHung.Load():
		return ErrStuck
	case !c.isServed.Load():
		return fmt.Errorf("%w (%s)", ErrNotServed, describeExit(state, output))
	}
	return fmt.Errorf("%w (%s)", ErrExited, describeExit(state, output))
}
