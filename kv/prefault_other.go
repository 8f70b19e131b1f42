//go:build !linux

package kv

// prefault does nothing on this operating system.
func prefault([]byte) {}
