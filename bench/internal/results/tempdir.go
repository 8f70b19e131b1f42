package results

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
)

const shmDir = "/dev/shm"

// CreateMemoryDir creates a temporary directory on a memory-backed file system. It fails if the
// system has no /dev/shm. The name contains the PID, so that the next run can remove the directory
// if this process is killed.
func CreateMemoryDir() (string, error) {
	return os.MkdirTemp(shmDir, fmt.Sprintf("raftlab-%d-", os.Getpid()))
}

// removeOrphanedMemoryDirs removes the directories of CreateMemoryDir whose process has exited.
func removeOrphanedMemoryDirs() {
	paths, _ := filepath.Glob(shmDir + "/raftlab-*") // the pattern is valid
	for _, path := range paths {
		var pid int
		_, err := fmt.Sscanf(filepath.Base(path), "raftlab-%d-", &pid)
		if err == nil && errors.Is(syscall.Kill(pid, 0), syscall.ESRCH) {
			_ = os.RemoveAll(path) // the next run retries
		}
	}
}

// removeOrphanedDataDirs removes the node data and TLS keys that killed runs have left in the run
// directories under root.
func removeOrphanedDataDirs(root string) {
	paths, _ := filepath.Glob(filepath.Join(root, "*", "raftlab-*-*"))
	inOverviews, _ := filepath.Glob(filepath.Join(root, "*", OverviewThroughput, "raftlab-*-*"))
	for _, path := range append(paths, inOverviews...) {
		runDir, err := os.Open(filepath.Dir(path))
		if err != nil {
			continue
		}
		// Check the schema, because other programs also write files named run.json.
		var run Run
		isRunDir := readHeader(runDir.Name(), &run) == nil && run.Schema > 0
		if isRunDir && tryLock(runDir, syscall.LOCK_EX) == nil {
			_ = os.RemoveAll(path)
		}
		_ = runDir.Close()
	}
}
