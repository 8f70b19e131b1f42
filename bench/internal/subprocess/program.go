package subprocess

import (
	"os"
	"path/filepath"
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
	return path, os.WriteFile(path, program, 0o700) //nolint:gosec // the copy must be executable
}
