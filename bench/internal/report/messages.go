package report

import (
	"os"
	"slices"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/recording"
	"raftlab/bench/internal/results"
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

// Recording reads the recording of the variant with the given ID from the run directory. It returns nil if
// there is none, or if the file is missing or damaged.
func (r *Report) Recording(variantID string) *recording.Recording {
	t := r.RecordedTrial(variantID)
	if t == nil || r.Dir == "" {
		return nil
	}
	file, err := os.OpenInRoot(r.Dir, t.Recording) // the run may come from an untrusted source
	if err != nil {
		return nil
	}
	defer func() { _ = file.Close() }()
	rec, err := recording.Read(file)
	if err != nil {
		return nil
	}
	return rec
}
