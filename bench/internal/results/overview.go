package results

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
)

// The names of the run directories inside the directory of an overview, which is what `make bench`
// records. An overview that was interrupted lacks the later ones.
const (
	OverviewThroughput = "throughput"
	OverviewChunkSize  = "chunk-size"
	OverviewSettings   = "settings"
)

// overviewFile marks a directory as that of an overview. It is empty.
const overviewFile = ".overview"

// LatestLink is the name of the symbolic link to the most recently recorded run or overview.
const LatestLink = "latest"

// CreateOverviewDir creates the directory of an overview. If the directory exists, it must be empty.
// Errors are of type *UsageError.
func CreateOverviewDir(path string) error {
	dir, err := CreateRunDir(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := os.WriteFile(filepath.Join(path, overviewFile), nil, 0o600); err != nil {
		return Usagef("create run directory: %w", err)
	}
	return nil
}

// IsOverview reports whether dir is the directory of an overview.
func IsOverview(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, overviewFile))
	return err == nil
}

// LinkLatest points the link [LatestLink] in dir's parent at dir. It fails if something other than a
// symbolic link has that name.
func LinkLatest(dir string) error {
	link := filepath.Join(filepath.Dir(dir), LatestLink)
	info, err := os.Lstat(link)
	if err == nil && info.Mode().Type() != fs.ModeSymlink {
		return fmt.Errorf("%s is not a symbolic link, so it was left as it is", link)
	}

	// Renaming replaces the link in one step, even if several runs finish at the same time.
	tmp := filepath.Join(filepath.Dir(dir), "."+LatestLink+"."+rand.Text())
	if err := os.Symlink(filepath.Base(dir), tmp); err != nil {
		return err
	}
	if err := os.Rename(tmp, link); err != nil {
		return errors.Join(err, os.Remove(tmp))
	}
	return nil
}

// ShortPath returns the path of dir through the link [LatestLink] if that points at dir, and dir
// otherwise.
func ShortPath(dir string) string {
	link := filepath.Join(filepath.Dir(dir), LatestLink)
	if target, err := os.Readlink(link); err == nil && target == filepath.Base(dir) {
		return link
	}
	return dir
}
