package generator

import "github.com/prometheus/procfs"

// cpuModel returns the CPU model name, or "" if the system doesn't report it.
func cpuModel() string {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return ""
	}
	cpus, err := proc.CPUInfo()
	if err != nil || len(cpus) == 0 {
		return ""
	}
	return cpus[0].ModelName
}
