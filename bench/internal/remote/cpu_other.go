//go:build !linux && !darwin

package remote

// cpuModel returns "", because the name of the processor is unknown on this system.
func cpuModel() string { return "" }
