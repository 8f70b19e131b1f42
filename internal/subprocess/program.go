package subprocess

import (
	"os"
	"path/filepath"
	"syscall"
)

// CopyProgram copies an executable into dir and returns the path of the copy.
//
// Two copies of the same executable differ in speed by a few percent for as long as they stay in the
// page cache. When builds are compared, a fresh copy for each trial replaces this bias by noise.
func CopyProgram(bin, dir string) (path string, err error) {
	program, err := os.ReadFile(bin) //nolint:gosec // the user chose this server
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, filepath.Base(bin))
	// A process that another goroutine forks meanwhile would inherit the open file, and executing the
	// copy would then fail with ETXTBSY.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	return path, os.WriteFile(path, program, 0o700) //nolint:gosec // the copy must be executable
}
