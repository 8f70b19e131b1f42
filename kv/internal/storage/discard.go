package storage

import (
	"path/filepath"
	"strings"
)

// DiscardingFS returns a file system that drops all writes to WAL segments. Only [Open] reads them, so a
// [Disk] works as usual, but its directory cannot be opened a second time. Snapshots are kept, because a
// running node may read them. It makes no fsyncs, like [NoSyncFS].
func DiscardingFS() FS { return discardingFS{NoSyncFS()} }

type discardingFS struct{ FS }

func (f discardingFS) Create(name string) (File, error) { return discardIfSegment(name, f.FS.Create) }

// Open is how a segment is recycled.
func (f discardingFS) Open(name string) (File, error) { return discardIfSegment(name, f.FS.Open) }

func discardIfSegment(name string, open func(string) (File, error)) (File, error) {
	file, err := open(name)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(filepath.Base(name), segmentPrefix) {
		return discardingFile{file}, nil
	}
	return file, nil
}

type discardingFile struct{ File }

func (discardingFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }
