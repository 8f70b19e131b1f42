package testbed

import (
	"io/fs"
	"path/filepath"
	"syscall"

	"raftlab/bench/internal/subprocess"
)

// Storage is the memory and the disk space that all servers of a testbed use, in bytes.
type Storage struct {
	// Memory is the sum of the resident set sizes. It is 0 unless the servers are local processes.
	Memory uint64
	// Disk is the space that is allocated to the files in the data directories.
	Disk uint64
	// FreeDisk is the space that remains on their file system.
	FreeDisk uint64
}

// Storage reads the current usage from the operating system, without a request to any server.
func (b *Testbed) Storage() Storage {
	var s Storage
	var pids []int
	for _, n := range b.Nodes.Nodes() {
		if n.Local() == nil { // otherwise its process is also the load generator
			pids = append(pids, n.PID)
		}
	}
	for _, p := range subprocess.Tree(pids...) {
		s.Memory += uint64(p.ResidentMemory())
	}

	// The servers delete files during the walk, which therefore ignores errors.
	_ = filepath.Walk(b.dataDir.Path, func(_ string, info fs.FileInfo, err error) error {
		const blockSize = 512
		if err == nil && info.Mode().IsRegular() {
			if stat, ok := info.Sys().(*syscall.Stat_t); ok {
				s.Disk += uint64(stat.Blocks) * blockSize
			}
		}
		return nil
	})
	var fileSystem syscall.Statfs_t
	if syscall.Statfs(b.dataDir.Path, &fileSystem) == nil {
		s.FreeDisk = fileSystem.Bavail * uint64(fileSystem.Bsize)
	}
	return s
}
