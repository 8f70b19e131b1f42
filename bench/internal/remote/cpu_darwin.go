package remote

import "syscall"

// cpuModel returns the name of the processor, or "" if the system doesn't report it.
func cpuModel() string {
	name, _ := syscall.Sysctl("machdep.cpu.brand_string")
	return name
}
