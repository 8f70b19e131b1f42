package lab

import (
	"fmt"
	"syscall"

	"github.com/prometheus/procfs"

	"raftlab/bench/internal/results/warning"
	"raftlab/internal/humanize"
)

// A run warns that the machine was noisy if it exceeds one of these fractions of its CPU time.
const (
	// maxStealFraction applies to the time that the hypervisor gave to other virtual machines.
	maxStealFraction = 0.02
	// maxBackgroundCPUFraction applies to the time that other programs used.
	maxBackgroundCPUFraction = 0.1
)

// cpuTimes holds CPU times of this machine in seconds, summed over all cores.
type cpuTimes struct {
	total    float64 // all time, including idle time
	stolen   float64 // taken by the hypervisor
	programs float64 // used by any program
	own      float64 // used by the processes of this run
}

// auditMachine records the background load since start, and warns if it may have distorted the results.
func auditMachine(notes notebook, start cpuTimes, isExternal bool) {
	times := readCPUTimes().since(start)
	notes.warn(times.audit(isExternal)...)
	notes.run.BackgroundCPU = times.backgroundFraction()
}

// audit returns warnings about background load on the machine. If the cluster is external, other
// programs are not reported, because they may be the cluster itself.
func (t cpuTimes) audit(isExternal bool) warning.List {
	var warnings warning.List
	if fraction := t.stolen / t.total; fraction > maxStealFraction {
		warnings.Add(withShare(warning.Steal.New("share", fmt.Sprintf("%.1f%%", 100*fraction)), fraction))
	}
	if fraction := (t.programs - t.own) / t.total; fraction > maxBackgroundCPUFraction && !isExternal {
		warnings.Add(withShare(warning.BusyMachine.New("share", humanize.Percent(fraction)), fraction))
	}
	return warnings
}

// withShare records a fraction of the CPU time with a warning, so that the analysis can weigh it.
func withShare(w warning.Warning, fraction float64) warning.Warning {
	w.Estimate.Center = fraction
	return w
}

// backgroundFraction returns the fraction of the CPU time that other programs and other virtual
// machines used.
func (t cpuTimes) backgroundFraction() float64 {
	// The own time includes interrupts, such as those of loopback traffic, so it can exceed the time
	// of all programs. That excess must not cancel the steal time.
	return (t.stolen + max(0, t.programs-t.own)) / max(t.total, 1)
}

// since returns the CPU times that have accrued since an earlier reading.
func (t cpuTimes) since(start cpuTimes) cpuTimes {
	return cpuTimes{
		total:    t.total - start.total,
		stolen:   t.stolen - start.stolen,
		programs: t.programs - start.programs,
		own:      t.own - start.own,
	}
}

// readCPUTimes returns the cumulative CPU times. The own time covers this process and those of its
// children that have exited. Without /proc, all other times are 0.
func readCPUTimes() cpuTimes {
	var self, children syscall.Rusage
	// Getrusage fails only for invalid arguments.
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &self)
	_ = syscall.Getrusage(syscall.RUSAGE_CHILDREN, &children)
	ownNanos := self.Utime.Nano() + self.Stime.Nano() + children.Utime.Nano() + children.Stime.Nano()
	times := cpuTimes{own: float64(ownNanos) / 1e9}

	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return times
	}
	stat, _ := proc.Stat() // zero if it cannot be read
	cpu := stat.CPUTotal
	times.programs = cpu.User + cpu.Nice + cpu.System // interrupts are not attributed to any program
	times.stolen = cpu.Steal
	times.total = times.programs + times.stolen + cpu.Idle + cpu.Iowait + cpu.IRQ + cpu.SoftIRQ
	return times
}
