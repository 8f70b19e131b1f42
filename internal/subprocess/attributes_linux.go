package subprocess

import "syscall"

// Attributes returns the attributes that put a child into its own process group. The kernel kills
// the child if its parent dies, even if the child does not watch its standard input.
func Attributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
