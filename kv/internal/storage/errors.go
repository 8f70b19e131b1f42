package storage

import (
	"errors"
	"fmt"
	"syscall"
)

// Errors that a caller can test for with errors.Is. They are returned wrapped in an error that adds
// the path and what to do.
var (
	// ErrLocked means that another process, or another Disk in this one, has the directory open.
	ErrLocked = errors.New("locked by another process")
	// ErrNoSpace means that the file system is full or that a quota is exhausted.
	ErrNoSpace = errors.New("no space left for the data directory")
	// ErrCorrupt means that a file is missing or has invalid content.
	ErrCorrupt = errors.New("corrupt")
	// ErrClosed means that the Disk has been closed.
	ErrClosed = errors.New("data directory is closed")
	// ErrKilled means that [Disk.Kill] has been called.
	ErrKilled = errors.New("the node was killed")
)

// replaceNodeAdvice tells the operator what to do when a directory has lost data. Restoring an
// older copy is unsafe, because it lacks votes and entries that other nodes rely on.
const replaceNodeAdvice = "remove the node from the cluster and add it again with a new ID and an empty data directory"

// corruptf returns an error that wraps ErrCorrupt and describes what is wrong with path.
func corruptf(path, format string, args ...any) error {
	return fmt.Errorf("%s is %w: %w; %s", path, ErrCorrupt, fmt.Errorf(format, args...), replaceNodeAdvice)
}

// corruptAt is like corruptf for a problem at a known offset in a file.
func corruptAt(path string, offset int64, reason string) error {
	return fmt.Errorf("%s is %w at offset %d: %s; %s", path, ErrCorrupt, offset, reason, replaceNodeAdvice)
}

// A syncError reports a failed fsync or writeback, after which the content of the disk is unknown.
type syncError struct {
	path string
	err  error
}

func (e *syncError) Error() string { return "fsync " + e.path + ": " + e.err.Error() }
func (e *syncError) Unwrap() error { return e.err }

// IsSyncError reports whether err stems from a failed fsync or writeback. Such an error is fatal,
// even if it also matches [ErrNoSpace].
func IsSyncError(err error) bool {
	_, ok := errors.AsType[*syncError](err)
	return ok
}

// wrapNoSpace adds ErrNoSpace to an error that was caused by a full file system. It returns any
// other error, including nil, unchanged.
func wrapNoSpace(err error) error {
	isFull := errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
	if !isFull || errors.Is(err, ErrNoSpace) {
		return err
	}
	return fmt.Errorf("%w: %w", ErrNoSpace, err)
}
