// Package bubble runs a function in virtual time, in a child process of the same executable.
//
// The child holds one bubble of testing/synctest, whose clock advances only while all of its goroutines
// wait. Signals and the real clock stay with the parent, which can end a child whatever state it is in.
//
//	parent ── the request as JSON on stdin, which it closes to interrupt ──► child
//	       ◄── messages as JSON on file descriptor 3, stacks on stderr ─────
package bubble

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"testing"
	"time"

	"raftlab/internal/subprocess"
)

const (
	// programVariable is the environment variable that tells a child which Program to run.
	programVariable = "RAFTBENCH_BUBBLE"
	// messageFD is the first of exec.Cmd.ExtraFiles. Package testing writes to stdout.
	messageFD = 3
	// These are the exit codes for ErrClockStopped, ErrStuck and ErrOutOfMemory.
	exitStopped     = 10
	exitStuck       = 11
	exitOutOfMemory = 12
	// killDelay is how long the parent waits for an interrupted child whose watchdog gets no CPU time.
	killDelay = time.Minute
)

var (
	// ErrNotServed means that a child has not called [Program.Serve].
	ErrNotServed = errors.New("the process of the trial did not reach raftbench.Main; " +
		"a test must call raftbench.ServeTrial with its systems at the start of TestMain")
	// ErrClockStopped means that a child has exceeded [Program.MaxStandstill].
	ErrClockStopped = errors.New("the simulated clock stood still, " +
		"as it does while a goroutine waits for a mutex or never stops computing")
	// ErrStuck means that a child has exceeded [Program.MaxSilence].
	ErrStuck = errors.New("the simulated clock kept running, but the simulation made no progress")
	// ErrOutOfMemory means that a child's live heap has exceeded what it gave to [runtime/debug.SetMemoryLimit].
	ErrOutOfMemory = errors.New("the simulation ran out of memory")
)

// Program is a function that runs in child processes. Its request and its messages must survive
// encoding as JSON.
type Program[Request, Message any] struct {
	// Name tells the programs of an executable apart.
	Name string
	// NeedsMain says that Serve is called by the executable's main function or TestMain, instead of by an init
	// function. The child then gets the arguments and the environment of the parent.
	NeedsMain bool
	// Main runs in the bubble, whose clock starts at the real time. ctx is canceled by an interrupt.
	// The child exits when Main returns.
	Main func(ctx context.Context, request Request, host *Host[Message])
	// MaxStandstill is the real time for which the clock may stand still. Time in which the child is
	// suspended or waits for a CPU does not count. An interrupted child has a quarter of it to finish.
	MaxStandstill time.Duration
	// MaxSilence is the virtual time that may pass without a message.
	MaxSilence time.Duration
}

// ExitError means that a child ended before its Main had returned.
type ExitError struct {
	// Output is what the child has printed. Unless it was killed or out of memory, that includes its stacks.
	Output []byte

	err error
}

// Error implements error.
func (e *ExitError) Error() string { return e.err.Error() }

// Unwrap returns the cause, such as [ErrClockStopped].
func (e *ExitError) Unwrap() error { return e.err }

// Run runs Main in a new child, passes each of its messages to receive, and returns once the child has
// exited. Closing interrupt asks the child to finish, and canceling ctx kills it. If a child that has
// started does not finish, the error is an [*ExitError]. Run is safe for concurrent use.
func (p *Program[Request, Message]) Run(
	ctx context.Context, request Request, interrupt <-chan struct{}, receive func(Message),
) error {
	input, err := json.Marshal(request)
	if err != nil {
		return err
	}
	ctx, kill := context.WithCancel(ctx)
	defer kill()
	c, err := startChild(ctx, p.Name, p.NeedsMain)
	if err != nil {
		return fmt.Errorf("start the process of the simulation: %w", err)
	}
	go func() {
		_, _ = c.stdin.Write(append(input, '\n')) // if the child has exited, wait says why
		select {
		case <-interrupt:
			_ = c.stdin.Close()
			time.AfterFunc(killDelay, kill)
		case <-ctx.Done():
		}
	}()

	if _, err := c.messages.Read(make([]byte, 1)); err != nil { // Serve begins with an empty line
		_ = c.wait() // the exit code belongs to main
		return &ExitError{Output: c.output.Bytes(), err: ErrNotServed}
	}
	for decoder := json.NewDecoder(c.messages); ; {
		var m Message
		switch err := decoder.Decode(&m); {
		case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
			return c.wait()
		case err != nil:
			kill()
			_ = c.wait() // it would report the kill
			return fmt.Errorf("read from the simulation: %w", err)
		}
		receive(m)
	}
}

// child is the parent's end of a child process.
type child struct {
	cmd      *exec.Cmd
	stdin    io.WriteCloser
	messages *os.File
	output   bytes.Buffer
}

func startChild(ctx context.Context, program string, needsMain bool) (*child, error) {
	if os.Getenv(programVariable) != "" {
		return nil, ErrNotServed
	}
	path, err := executable()
	if err != nil {
		return nil, err
	}
	messages, childEnd, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer func() { _ = childEnd.Close() }() // the child has its own copy

	c := &child{cmd: exec.CommandContext(ctx, path), messages: messages} //nolint:gosec // it is this program
	c.cmd.Args[0] = os.Args[0]
	env := subprocess.MinimalEnv()
	if needsMain {
		c.cmd.Args, env = mainArgs(), os.Environ()
	}
	// Few goroutines are runnable at the same instant, so further threads would mostly wake each other.
	c.cmd.Env = append(env, programVariable+"="+program, "GOMAXPROCS=1")
	c.cmd.SysProcAttr = subprocess.Attributes()
	c.cmd.ExtraFiles = []*os.File{childEnd}
	c.cmd.Stdout = &c.output
	c.cmd.Stderr = &c.output
	if c.stdin, err = c.cmd.StdinPipe(); err == nil {
		err = c.cmd.Start()
	}
	if err != nil {
		return nil, errors.Join(err, messages.Close())
	}
	return c, nil
}

// mainArgs returns the arguments with which a child takes the same path through main as this process has.
func mainArgs() []string {
	if testing.Testing() { // a child whose TestMain does not serve it must not run the tests again
		return []string{os.Args[0], "-test.run=^$"}
	}
	return os.Args
}

// executable returns a path to this program. On Linux, it leads to the same build even if the user
// replaces the file during a run.
func executable() (string, error) {
	if runtime.GOOS == "linux" {
		return "/proc/self/exe", nil
	}
	return os.Executable()
}

func (c *child) wait() error {
	err := c.cmd.Wait()
	_ = c.messages.Close() // it was only read
	switch c.cmd.ProcessState.ExitCode() {
	case 0:
		return nil
	case exitStopped:
		err = ErrClockStopped
	case exitStuck:
		err = ErrStuck
	case exitOutOfMemory:
		err = ErrOutOfMemory
	default:
		err = fmt.Errorf("the process of the simulation ended early: %w", err)
	}
	return &ExitError{Output: c.output.Bytes(), err: err}
}
