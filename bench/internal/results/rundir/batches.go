package rundir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
)

// batch is a line of BatchesFile. It has some new trials, and all else that may change while they are measured.
type batch struct {
	// Position is the number of trials that precede Trials in the run.
	Position      int                    `json:"position"`
	TrialsPlanned int                    `json:"trials_planned"`
	Experiment    results.ExperimentInfo `json:"experiment"`
	Environment   results.Environment    `json:"environment"`
	Warnings      warning.List           `json:"warnings"`
	// Variants are those of Trials, in which the lab records what their servers have turned out to be.
	Variants []results.Variant `json:"variants"`
	Trials   []results.Trial   `json:"trials"`
}

// AppendTrials saves the last n trials of a run, at a cost that does not depend on the number of earlier ones.
// Those must have been saved, by it or by [Dir.WriteRun]. It returns [Dir.Err].
func (d *Dir) AppendTrials(run *results.Run, n int) error {
	position := len(run.Trials) - n
	b := batch{
		Position:      position,
		TrialsPlanned: run.TrialsPlanned,
		Experiment:    run.Experiment,
		Environment:   run.Environment,
		Warnings:      run.Warnings,
		Trials:        run.Trials[position:],
	}
	var line, benchfmt bytes.Buffer
	for i := range b.Trials {
		v := run.Variant(b.Trials[i].Variant)
		b.Variants = append(b.Variants, *v)
		writeBenchfmtLine(&benchfmt, run, v, &b.Trials[i])
	}
	d.noteError(cmp.Or(
		json.NewEncoder(&line).Encode(b),
		appendToFile(filepath.Join(d.Path, BatchesFile), line.Bytes()),
		appendToFile(filepath.Join(d.Path, ResultsFile), benchfmt.Bytes()),
	))
	return d.Err()
}

func appendToFile(path string, data []byte) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, fileMode) //nolint:gosec // the user's directory
	if err == nil {
		_, err = file.Write(data)
		err = errors.Join(err, file.Close())
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// addBatches adds the content of BatchesFile to a run.
func addBatches(run *results.Run, data []byte) error {
	for i, line := range slices.Collect(bytes.Lines(data)) {
		var b batch
		switch err := json.Unmarshal(line, &b); {
		case len(bytes.TrimSpace(line)) == 0:
		case err != nil && !bytes.HasSuffix(line, []byte("\n")): // the run is writing it, or was killed while it did
		case err != nil:
			return fmt.Errorf("line %d is corrupt: %w", i+1, err)
		case b.Position > len(run.Trials):
			return fmt.Errorf("line %d begins with trial %d, but trial %d is missing", i+1, b.Position+1, len(run.Trials)+1)
		case b.Position == len(run.Trials): // otherwise run.json is newer, and has the batch
			b.addTo(run)
		}
	}
	return nil
}

func (b *batch) addTo(run *results.Run) {
	run.Trials = append(run.Trials, b.Trials...)
	run.TrialsCompleted = len(run.Trials)
	run.TrialsPlanned = b.TrialsPlanned
	run.Experiment = b.Experiment
	run.Environment = b.Environment
	run.Warnings = b.Warnings
	for _, v := range b.Variants {
		*run.Variant(v.ID) = v
	}
}
