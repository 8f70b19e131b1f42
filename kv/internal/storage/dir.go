package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

const (
	lockName     = "LOCK"
	identityName = "IDENTITY"
	tempSuffix   = ".tmp"
)

// dirContents lists the files in a data directory by type.
type dirContents struct {
	hasIdentity bool
	tempFiles   []string // file names
	segments    []uint64 // segment numbers, ascending
	snapshots   []uint64 // Raft indexes, ascending
}

// listDir classifies the files in a data directory. It fails if it finds a foreign file, because
// the user has then probably named the wrong directory.
func listDir(fsys FS, dir string) (dirContents, error) {
	var contents dirContents
	names, err := fsys.List(dir)
	if err != nil {
		return contents, fmt.Errorf("cannot read data directory %s: %w", dir, err)
	}
	for _, name := range names {
		base, isTemp := strings.CutSuffix(name, tempSuffix)
		number, isSegment := parseFileNumber(base, segmentPrefix, segmentName)
		index, isSnapshot := parseFileNumber(base, snapshotPrefix, snapshotName)
		switch {
		case name == lockName || name == "lost+found":
		case isTemp && (base == identityName || isSegment || isSnapshot):
			contents.tempFiles = append(contents.tempFiles, name)
		case name == identityName:
			contents.hasIdentity = true
		case isSegment:
			contents.segments = append(contents.segments, number)
		case isSnapshot:
			contents.snapshots = append(contents.snapshots, index)
		default:
			return contents, fmt.Errorf("%s does not belong in a data directory; move it, or choose another directory",
				filepath.Join(dir, name))
		}
	}
	slices.Sort(contents.segments)
	slices.Sort(contents.snapshots)
	return contents, nil
}

// parseFileNumber extracts the number from a file name. It reports false unless format reproduces
// the name exactly.
func parseFileNumber(name, prefix string, format func(uint64) string) (uint64, bool) {
	// If the number is malformed, no value of n reproduces the name.
	n, _ := strconv.ParseUint(strings.TrimPrefix(name, prefix), 10, 64)
	return n, n > 0 && format(n) == name
}

// removeObsolete removes a file that is no longer needed, on a best-effort basis. It does no harm
// if the file survives, or reappears after a power loss.
func (d *Disk) removeObsolete(path string) {
	if err := d.opts.FS.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		d.opts.Logger.Warn("failed to remove obsolete file", "file", path, "error", err)
	}
}
