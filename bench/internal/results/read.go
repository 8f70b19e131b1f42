package results

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// ReadRun reads the run.json of a run folder. It returns a *UsageError if the folder has no run
// of this build's schema.
func ReadRun(dir string) (*Run, error) {
	path := filepath.Join(dir, RunFile)
	raw, err := os.ReadFile(path) //nolint:gosec // the folder the caller names
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		return nil, Usagef("%s is no run folder: %s: %w", dir, RunFile, fs.ErrNotExist)
	case err != nil:
		return nil, err
	}
	run := &Run{}
	var kind *json.UnmarshalTypeError
	if err := json.Unmarshal(raw, run); errors.As(err, &kind) {
		return nil, Usagef("%s: %s has type %s, not %s", path, cmp.Or(kind.Field, "the record"), kind.Value, kind.Type)
	} else if err != nil {
		return nil, Usagef("%s is cut short or damaged: %w at byte %d", path, err, len(raw))
	}
	if run.Schema != Schema {
		return nil, Usagef("%s has schema %d; this build reads %d", path, run.Schema, Schema)
	}
	if err := run.validate(); err != nil {
		return nil, Usagef("%s: %w", path, err)
	}
	return run, nil
}

// validate returns an error for a contradictory record or an unknown metric.
func (r *Run) validate() error {
	if _, err := ParseMetric(cmp.Or(r.Experiment.Metric, MetricAuto)); err != nil {
		return err
	}
	known := map[string]bool{}
	for _, v := range r.Variants {
		if v.ID == "" || known[v.ID] {
			return fmt.Errorf("variant ID %q is empty or there twice", v.ID)
		}
		known[v.ID] = true
	}
	for _, v := range r.Variants {
		if v.BaselineID != "" && !known[v.BaselineID] {
			return fmt.Errorf("variant %s is against %s, which is not there", v.ID, v.BaselineID)
		}
	}
	for i := range r.Trials {
		t := &r.Trials[i]
		switch {
		case !known[t.Variant]:
			return fmt.Errorf("trial %d is of variant %q, which is not there", i+1, t.Variant)
		case t.Repetition < 0 || t.Repetition > 1e6: // which would take too much memory
			return fmt.Errorf("trial %d is of block %d", i+1, t.Repetition)
		}
	}
	return nil
}

// UsageError is a fault of the command line or of an experiment file, as
// opposed to one of the machine; Where is "file:line" or empty.
type UsageError struct {
	Where string
	Err   error
}

func (e *UsageError) Error() string {
	if e.Where == "" {
		return e.Err.Error()
	}
	return e.Where + ": " + e.Err.Error()
}

// Unwrap returns the error without the place.
func (e *UsageError) Unwrap() error { return e.Err }

// Usagef returns a *UsageError without a place.
func Usagef(format string, args ...any) error {
	return &UsageError{Err: fmt.Errorf(format, args...)}
}
