package raftbench

import (
	"fmt"
	"strconv"
	"strings"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/cli"
)

// maxGateRepetitions limits a regression gate, unless the user sets the number of repetitions.
const maxGateRepetitions = 140

// regressionLimit is the value of --max-regression. It is zero without that flag.
type regressionLimit struct {
	text     string
	fraction float64
}

func (l *regressionLimit) String() string { return l.text }

func (*regressionLimit) Type() string { return "fraction" }

// Set parses a fraction strictly between 0 and 1, written as 5% or as 0.05.
func (l *regressionLimit) Set(text string) error {
	number, isPercent := strings.CutSuffix(text, "%")
	fraction, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if isPercent {
		fraction /= 100
	}
	inRange := fraction > 0 && fraction < 1 // false for NaN
	if err != nil || !inRange {
		return fmt.Errorf("--max-regression %q is not a fraction between 0 and 1, such as 5%% or 0.05", text)
	}
	*l = regressionLimit{text: text, fraction: fraction}
	return nil
}

func (f *runFlags) isGate() bool { return f.maxRegression.fraction > 0 }

// applyMaxRegression turns the experiment into a regression gate if --max-regression is set. A gate
// compares the values of the first list, has no A/A control, and stops once its result is conclusive.
func (f *runFlags) applyMaxRegression(e *experiment.Experiment) error {
	if !f.isGate() {
		return nil
	}
	varied := f.overrides.varied()
	if len(varied) == 0 {
		return cli.Usagef("--max-regression %s requires --vary SETTING=OLD,NEW", f.maxRegression.text)
	}
	if !e.Measure.FixedRepetitions {
		e.Measure.Repetitions = maxGateRepetitions
	}
	if e.Measure.Repetitions < stats.MinRepetitions {
		return cli.Usagef("--max-regression requires at least %d repetitions, not %d",
			stats.MinRepetitions, e.Measure.Repetitions)
	}
	e.CompareOnly(varied[0].key)
	e.Kind = results.RunGate
	return nil
}
