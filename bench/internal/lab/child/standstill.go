package child

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	build "raftlab/internal/process"
)

// This file tells from the stacks of a bubble why its clock stands still.

// maxQuotedCalls is the number of calls that an error quotes of a stack.
const maxQuotedCalls = 3

var (
	// headerPattern matches the first line of the stack of a goroutine in the bubble, and captures its state.
	headerPattern = regexp.MustCompile(`^goroutine .*?\[([^,\]]+).*synctest bubble`)
	// blockedPattern matches the states in which a goroutine waits for another one, or for a file descriptor.
	blockedPattern = regexp.MustCompile(`^(sync\.|chan |select|IO wait)`)
	// callPattern matches the two lines of a call, and captures its function and its position.
	callPattern = regexp.MustCompile(`(?m)^(\S+)\(.*\)\n\t(.+:\d+)`)
	// plumbingPattern matches the functions below and above the code of a node.
	plumbingPattern = regexp.MustCompile(
		`^((runtime|sync|context|time|net|os|syscall|io|bufio|testing)[./]|internal/|` +
			regexp.QuoteMeta(build.Module) + `/(internal/|bench/(cluster|internal/driver|internal/lab/child)\.))`)
	// slowCallPattern matches the functions that take virtual time, and captures their names.
	slowCallPattern = regexp.MustCompile(
		`^(?:time|` + regexp.QuoteMeta(build.Module) + `/internal/host\.\(\*\w+\))\.(Sync|Dial|Write|Sleep)$`)
)

// call is a frame of a stack.
type call struct{ function, position string }

// goroutine is a goroutine of the bubble.
type goroutine struct {
	state    string // as in a panic, such as "sync.Mutex.Lock" or "select (durable)"
	calls    []call // innermost first, without plumbing
	slowCall string // what the first of calls waits in, if slowCallPattern matches it
}

// bubble holds the goroutines of a bubble.
type bubble []goroutine

// parseBubble parses stacks in the format of a panic.
func parseBubble(stacks string) bubble {
	var b bubble
	for stack := range strings.SplitSeq(stacks, "\n\n") {
		header := headerPattern.FindStringSubmatch(stack)
		if header == nil {
			continue
		}
		g := goroutine{state: header[1]}
		for _, match := range callPattern.FindAllStringSubmatch(stack, -1) {
			if function := match[1]; !plumbingPattern.MatchString(function) {
				g.calls = append(g.calls, call{function: function, position: match[2]})
			} else if slow := slowCallPattern.FindStringSubmatch(function); slow != nil && g.calls == nil {
				g.slowCall = slow[1]
			}
		}
		b = append(b, g)
	}
	return b
}

// letsClockAdvance reports whether the goroutine waits for something in the bubble.
func (g goroutine) letsClockAdvance() bool {
	return strings.HasSuffix(g.state, "(durable)") || strings.Contains(g.state, "(no cases)") ||
		strings.Contains(g.state, "(nil chan)")
}

func (g goroutine) isComputing() bool { return g.state == "runnable" || g.state == "running" }

func (g goroutine) isInSyscall() bool { return g.state == "syscall" }

func (g goroutine) waitsForMutex() bool { return strings.Contains(g.state, "Mutex.") }

// String returns the innermost calls of the goroutine.
func (g goroutine) String() string {
	var calls []string
	for _, c := range g.calls[:min(len(g.calls), maxQuotedCalls)] {
		calls = append(calls, fmt.Sprintf("%s (%s)", path.Base(c.function), path.Base(c.position)))
	}
	return strings.Join(calls, ", called by ")
}

// mayContinue reports whether any goroutine is in a state that may end by itself, such as writing a file or waiting
// for the garbage collector.
func (b bubble) mayContinue() bool {
	return slices.ContainsFunc(b, func(g goroutine) bool {
		return !g.letsClockAdvance() && !blockedPattern.MatchString(g.state)
	})
}

// find returns the first goroutine that matches, and that runs more than plumbing.
func (b bubble) find(matches func(goroutine) bool) (goroutine, bool) {
	i := slices.IndexFunc(b, func(g goroutine) bool { return g.calls != nil && matches(g) })
	if i < 0 {
		return goroutine{}, false
	}
	return b[i], true
}

// explainStandstill returns a clause that completes ErrClockStopped, or "". A goroutine that waits for a mutex may be
// the victim of one that computes or uses the operating system, so those come first.
func (b bubble) explainStandstill() string {
	if g, ok := b.find(goroutine.isComputing); ok {
		return fmt.Sprintf(" because a goroutine never stops computing in %s", g)
	}
	if g, ok := b.find(goroutine.isInSyscall); ok {
		return fmt.Sprintf(" because a goroutine waits for a system call in %s", g)
	}
	if g, ok := b.find(func(g goroutine) bool { return g.state == "IO wait" }); ok {
		return fmt.Sprintf(" because a goroutine waits for a real socket or pipe in %s", g)
	}
	if g, ok := b.find(goroutine.waitsForMutex); ok {
		return fmt.Sprintf(" because a goroutine waits for a mutex in %s%s", g, b.guessHolder(g))
	}
	if g, ok := b.find(func(g goroutine) bool { return !g.letsClockAdvance() }); ok {
		return fmt.Sprintf(" because a goroutine waits for something that was created before the trial, in %s", g)
	}
	return ""
}

// guessHolder returns a clause about the goroutine that may hold the mutex that waiter wants, or "". The runtime does
// not record it. The signs are that a goroutine has got further in the same function, and that it is in a slow call.
func (b bubble) guessHolder(waiter goroutine) string {
	isFurther := func(g goroutine) bool {
		isSame := func(c call) bool { return c.function == waiter.calls[0].function }
		return g.letsClockAdvance() && slices.ContainsFunc(g.calls, isSame)
	}
	for _, matches := range []func(goroutine) bool{
		func(g goroutine) bool { return g.slowCall != "" && isFurther(g) },
		func(g goroutine) bool { return g.slowCall != "" && g.slowCall != "Sleep" }, // many loops sleep
		isFurther,
	} {
		if g, ok := b.find(matches); ok && g.slowCall != "" {
			return fmt.Sprintf("; the mutex may be held across %s in %s", g.slowCall, g)
		} else if ok {
			return fmt.Sprintf("; the mutex may be held across a wait in %s", g)
		}
	}
	return ""
}
