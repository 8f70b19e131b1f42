//go:build !linux && !darwin

package generator

// cpuModel returns "", because the CPU model name is unknown on this system.
func cpuModel() string { return "" }
