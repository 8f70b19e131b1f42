package results

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
)

// Names of the files in a run folder; docs/experiments.md documents them.
const (
	RunFile      = "run.json"
	ResultsFile  = "results.txt"
	progressFile = ".progress.json" // until Close
)

// RunDir is a run folder being written. run.json is replaced as a whole after every
// trial, so a run that is cut short is readable and says that it is incomplete.
type RunDir struct {
	Path string
	lock *os.File // until Close, or until the process dies
}

// CreateRunDir makes the folder of a run. An existing one must be empty.
func CreateRunDir(dir string) (*RunDir, error) {
	err := os.MkdirAll(dir, 0o750)
	folder, unopened := os.Open(dir) //nolint:gosec // the folder that the user named
	entries, unreadable := folder.ReadDir(-1)
	if err = cmp.Or(err, unopened, unreadable); err != nil {
		return nil, Usagef("run folder: %w", err)
	}
	if len(entries) > 0 {
		return nil, Usagef("run folder %s is not empty; a run gets a folder of its own", dir)
	}
	removeLeftovers(filepath.Dir(dir))
	// Where a file system has no locks, the run only looks incomplete while it goes on.
	_ = syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
	return &RunDir{dir, folder}, nil
}

const shm = "/dev/shm"

// CreateMemoryDir makes a folder in memory, where the system has such a place. If this process is killed, the next run of
// any program removes it.
func CreateMemoryDir() (string, error) {
	return os.MkdirTemp(shm, fmt.Sprintf("raftlab-%d-", os.Getpid()))
}

// removeLeftovers removes the data and keys of killed runs, in memory and below root.
func removeLeftovers(root string) {
	inMemory, _ := filepath.Glob(shm + "/raftlab-*") // the pattern is valid
	for _, path := range inMemory {
		var owner int
		_, err := fmt.Sscanf(filepath.Base(path), "raftlab-%d-", &owner)
		if err == nil && errors.Is(syscall.Kill(owner, 0), syscall.ESRCH) {
			_ = os.RemoveAll(path) // the next run tries again
		}
	}
	left, _ := filepath.Glob(filepath.Join(root, "*", "raftlab-*-*"))
	for _, path := range left {
		var run Run
		folder, err := os.Open(filepath.Dir(path))
		if err != nil {
			continue
		}
		ours := readHead(folder.Name(), &run) == nil && run.Schema > 0 // other programs write a run.json, too
		if ours && syscall.Flock(int(folder.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
			_ = os.RemoveAll(path)
		}
		_ = folder.Close()
	}
}

// WriteRun replaces run.json and results.txt with the run as it is now.
func (f *RunDir) WriteRun(run *Run) error {
	err := WriteFile(filepath.Join(f.Path, RunFile), func(w io.Writer) error {
		e := json.NewEncoder(w)
		e.SetIndent("", " ")
		return e.Encode(run)
	})
	write := func(w io.Writer) error { return writeResults(w, run) }
	return errors.Join(err, WriteFile(filepath.Join(f.Path, ResultsFile), write))
}

// WriteProgress replaces the progress that ReadProgress returns.
func (f *RunDir) WriteProgress(progress [][2]string) error {
	return f.CreateFile(progressFile, func(w io.Writer) error { return json.NewEncoder(w).Encode(progress) })
}

// Close removes the progress and unlocks the folder.
func (f *RunDir) Close() {
	_ = errors.Join(os.Remove(filepath.Join(f.Path, progressFile)), f.lock.Close())
}

// ReadProgress returns the progress of an unfinished run, nil for others.
func ReadProgress(dir string) (progress [][2]string) {
	folder, err := os.Open(dir) //nolint:gosec // the folder the caller names
	if err != nil {
		return nil
	}
	defer func() { _ = folder.Close() }()
	if errors.Is(syscall.Flock(int(folder.Fd()), syscall.LOCK_SH|syscall.LOCK_NB), syscall.EWOULDBLOCK) {
		raw, _ := os.ReadFile(filepath.Join(dir, progressFile)) //nolint:gosec // as above
		_ = json.Unmarshal(raw, &progress)
	}
	return progress
}

// CreateFile makes a file of the run folder by its slash-separated relative name.
func (f *RunDir) CreateFile(name string, write func(io.Writer) error) error {
	path := filepath.Join(f.Path, filepath.FromSlash(name))
	if err := os.MkdirAll(filepath.Dir(path), 0o750); err != nil {
		return err
	}
	return WriteFile(path, write)
}

// WriteFile writes a temporary file and renames it, so that no reader sees half of it.
func WriteFile(path string, write func(io.Writer) error) error {
	tmp, err := os.CreateTemp(filepath.Dir(path), "."+filepath.Base(path)+".*")
	if err != nil {
		return err
	}
	w := bufio.NewWriter(tmp)
	if err = write(w); err == nil { // else Flush repeats it
		err = w.Flush()
	}
	err = errors.Join(err, tmp.Chmod(0o640), tmp.Close())
	if err == nil {
		err = os.Rename(tmp.Name(), path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", path, err), os.Remove(tmp.Name()))
	}
	return nil
}
