//go:build !linux

package subprocess

import "syscall"

// Attributes returns the attributes that put a child into its own process group.
func Attributes() *syscall.SysProcAttr { return &syscall.SysProcAttr{Setpgid: true} }
