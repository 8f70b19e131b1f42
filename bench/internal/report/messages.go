package report

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
	"raftlab/internal/humanize"
)

// RecordedTrial returns the trial whose messages were recorded for the variant with the given ID, or nil.
func (r *Report) RecordedTrial(variantID string) *results.Trial {
	for _, t := range slices.Backward(r.Run.AttemptsOf(variantID, results.TrialMeasured)) {
		if t.Recording != "" {
			return t
		}
	}
	return nil
}

// WritesPerAppend returns a text such as "12.5 writes per append", or "" without any writes.
func WritesPerAppend(a results.Appends) string {
	if a.Writes == 0 {
		return ""
	}
	if writes := humanize.Number(a.MeanWrites()); writes != humanize.Number(1) {
		return writes + " writes per append"
	}
	return "1 write per append"
}

// Recording reads the recording of the variant with the given ID from the run directory. It returns nil without
// an error if there is none, or if its file has been removed, as it may be to save space. The error names a file
// that is damaged or cannot be opened.
func (r *Report) Recording(variantID string) (*recording.Recording, error) {
	t := r.RecordedTrial(variantID)
	if t == nil || r.Dir == "" {
		return nil, nil
	}
	file, err := os.OpenInRoot(r.Dir, t.Recording) // the run may come from an untrusted source
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	rec, err := recording.Read(file)
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", t.Recording, err)
	}
	return rec, nil
}
