package subprocess

import (
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/prometheus/procfs"
)

// Tree returns the given processes, the members of their process groups, and all descendants of
// these. It omits processes that have exited, and ignores PID 0, which stands for an unknown
// process.
func Tree(pids ...int) []procfs.ProcStat {
	// PID 0 would match the process group of all kernel threads.
	pids = slices.DeleteFunc(slices.Clone(pids), func(pid int) bool { return pid == 0 })
	if len(pids) == 0 {
		// Scanning /proc takes milliseconds, and interleaved trials call Tree twice per time slice.
		return nil
	}

	var tree, others []procfs.ProcStat
	all, _ := procfs.AllProcs()
	for _, p := range all {
		if stat, err := p.Stat(); err == nil && stat.State != "Z" { // otherwise it has just exited
			others = append(others, stat)
		}
	}
	belongs := func(stat procfs.ProcStat) bool {
		isParent := func(member procfs.ProcStat) bool { return member.PID == stat.PPID }
		isRoot := slices.Contains(pids, stat.PID)
		inGroup := slices.Contains(pids, stat.PGRP)
		return isRoot || inGroup || slices.ContainsFunc(tree, isParent)
	}
	for i := slices.IndexFunc(others, belongs); i >= 0; i = slices.IndexFunc(others, belongs) {
		tree = append(tree, others[i])
		others = slices.Delete(others, i, i+1)
	}
	return tree
}

// SignalTree sends a signal to every process in the [Tree] of the given processes. It is not an
// error if some of them have exited.
func SignalTree(sig syscall.Signal, pids ...int) error {
	return signal(sig, pids, Tree(pids...))
}

// SignalGroups is like [SignalTree], but reaches only the process groups that the given processes
// lead. It is much faster, because it does not scan /proc.
func SignalGroups(sig syscall.Signal, pids ...int) error {
	return signal(sig, pids, nil)
}

func signal(sig syscall.Signal, pids []int, tree []procfs.ProcStat) error {
	var errs []error
	for _, pid := range pids {
		// Signal the whole group at once, so that no member can fork in between.
		errs = append(errs, syscall.Kill(-pid, sig))
	}
	for _, member := range tree {
		if !slices.Contains(pids, member.PGRP) {
			errs = append(errs, syscall.Kill(member.PID, sig))
		}
	}
	hasExited := func(err error) bool { return errors.Is(err, syscall.ESRCH) }
	return errors.Join(slices.DeleteFunc(errs, hasExited)...)
}

// KillPipeHolders kills all processes that hold the write end of a pipe, closes the given read end,
// and reports whether it killed any. This finds daemons, which leave their process tree but keep
// the file descriptors that they inherited.
func KillPipeHolders(pipe *os.File) (killed bool) {
	defer pipe.Close() //nolint:errcheck // nothing was written
	info, err := pipe.Stat()
	if err != nil {
		return false
	}
	name := fmt.Sprintf("pipe:[%d]", info.Sys().(*syscall.Stat_t).Ino)

	for range 100 {
		// Without a deadline, Read would block until the holders exit.
		_ = pipe.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
		if _, err := pipe.Read(make([]byte, 1)); errors.Is(err, io.EOF) {
			break
		}
		all, _ := procfs.AllProcs()
		for _, p := range all {
			files, _ := p.FileDescriptorTargets()
			isHolder := p.PID != os.Getpid() && slices.Contains(files, name)
			if isHolder && syscall.Kill(p.PID, syscall.SIGKILL) == nil {
				killed = true
			}
		}
	}
	return killed
}
