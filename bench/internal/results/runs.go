package results

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// sampleRun is the folder that comes with the repository. A git pull may write it anew.
const sampleRun = "reference"

// ListRuns lists the folders under root with a run.json, the run that started last at the end. The date of the
// file counts for a broken one, and for one from the future.
func ListRuns(root string) ([]string, error) {
	entries, err := os.ReadDir(root)
	if err != nil {
		return nil, err
	}
	var folders []string
	started := map[string]time.Time{}
	for _, e := range entries {
		dir := filepath.Join(root, e.Name())
		if info, err := os.Stat(filepath.Join(dir, RunFile)); err == nil && info.Mode().IsRegular() {
			var run Run
			if readHead(dir, &run) != nil || run.Started.IsZero() || run.Started.After(time.Now()) {
				run.Started = info.ModTime()
			}
			folders, started[dir] = append(folders, dir), run.Started
		}
	}
	slices.SortStableFunc(folders, func(a, b string) int { return started[a].Compare(started[b]) })
	return folders, nil
}

// FindRun returns the folder of a run by its folder, by its ID or name under root, or the latest one
// for "latest"; the sample run is never the latest.
func FindRun(root, name string) (string, error) {
	if name != "latest" {
		if _, err := os.Stat(filepath.Join(name, RunFile)); err == nil {
			return name, nil
		}
	}
	folders, err := ListRuns(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	for _, dir := range slices.Backward(folders) {
		base := filepath.Base(dir)
		if name == "latest" && base != sampleRun || base == name || strings.HasSuffix(base, "-"+name) {
			if _, err := ReadRun(dir); err == nil {
				return dir, nil
			}
		}
	}
	if name == "latest" {
		return "", Usagef("no run in %s yet; the command run makes one", root)
	}
	return "", Usagef("no run %q: neither a run folder nor one in %s", name, root)
}

// EarlierRun returns the last run before this one beside its folder, with the same question and hardware, and
// on a quiet machine; nil for none. Runs of another build come first, so that a repeated run still shows what
// the build has changed. The sample run is left out.
func EarlierRun(dir string, run *Run) *Run {
	folders, _ := ListRuns(filepath.Join(dir, ".."))
	found := ""
	for _, folder := range slices.Backward(folders) {
		var e Run
		if readHead(folder, &e) != nil || e.Schema != Schema || !e.Complete || e.Noisy() || !e.Started.Before(run.Started) ||
			e.conditions() != run.conditions() || filepath.Base(folder) == sampleRun {
			continue
		}
		if another := e.build() != run.build(); another || found == "" {
			if found = folder; another {
				break
			}
		}
	}
	earlier, err := ReadRun(found)
	if err != nil {
		return nil
	}
	return earlier
}

func (r *Run) build() any {
	return [...]string{r.Environment.Commit, r.Environment.Dirty, r.Environment.ServerInfo}
}

// readHead reads the first kilobytes of a run.json, since whole ones take milliseconds each.
func readHead(dir string, run *Run) error {
	file, err := os.Open(filepath.Join(dir, RunFile)) //nolint:gosec // beside a folder that the caller names
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }()
	var head []byte
	lines := bufio.NewScanner(io.LimitReader(file, 64<<10))
	for lines.Scan() && !bytes.HasPrefix(lines.Bytes(), []byte(` "warnings":`)) {
		head = append(head, lines.Bytes()...)
	}
	return json.Unmarshal(append(bytes.TrimSuffix(head, []byte(",")), '}'), run)
}

// conditions returns the necessary common ground of compared runs, beside the settings of their
// variants.
func (r *Run) conditions() any {
	x, e := &r.Experiment, &r.Environment
	return [...]any{
		x.Name, x.DurationS, x.Interleaved,
		e.Arch, e.CPU, e.Cores, e.Machines, e.GOMAXPROCS, e.MemoryBytes >> 30, e.Race,
	}
}
