package generator

import "syscall"

// cpuModel returns the CPU model name, or "" if the system doesn't report it.
func cpuModel() string {
	name, _ := syscall.Sysctl("machdep.cpu.brand_string")
	return name
}
