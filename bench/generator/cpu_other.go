//go:build !linux && !darwin

package generator

// cpuModel returns "", because the name of the processor is unknown on this system.
func cpuModel() string { return "" }
