package subprocess

import "github.com/prometheus/procfs"

// Memory returns the memory that a [Tree] uses, in bytes. For a single process, that is its peak
// resident set size (RSS).
//
// Adding up the RSS of several processes would count the pages that they share many times, so
// Memory adds up their current proportional set size (PSS), for which the kernel records no peak.
// If the peak RSS of one process is higher, as it is for a server with a small helper, it returns
// that.
func Memory(tree []procfs.ProcStat) uint64 {
	var maxPeakRSS, totalPSS uint64
	for _, member := range tree {
		proc, err := procfs.NewProc(member.PID)
		if err != nil { // it has just exited
			continue
		}
		status, _ := proc.NewStatus() // zero if it has just exited
		maxPeakRSS = max(maxPeakRSS, status.VmHWM)
		if len(tree) == 1 {
			break
		}
		if rollup, err := proc.ProcSMapsRollup(); err == nil {
			totalPSS += rollup.Pss
		} else { // only a debugger of the process may read it
			totalPSS += status.VmRSS
		}
	}
	return max(maxPeakRSS, totalPSS)
}
