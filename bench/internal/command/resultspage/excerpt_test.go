package main

import (
	"path/filepath"
	"strings"
	"testing"
	"text/template"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/golden"
	"raftlab/bench/internal/testsupport/runtest"
)

func analyze(run *results.Run) *report.Report {
	r := &report.Report{Run: runtest.Planned(run)}
	all.Analyze(r)
	return r
}

// disturbedRun has an A/A control that differs from its baseline, and a variant that mostly fails.
func disturbedRun() *results.Run {
	run := runtest.Topologies()
	for _, trial := range run.TrialsOf(run.Variants[len(run.Variants)-1].ID, results.TrialMeasured) {
		trial.OpsPerS /= 2
	}
	for _, trial := range run.TrialsOf(run.MeasuredVariants()[0].ID, results.TrialMeasured) {
		trial.Errors = 3 * trial.Operations
	}
	return run
}

func TestWording(t *testing.T) {
	tmpl := template.Must(template.ParseFiles(filepath.Join("testdata", "excerpts.md.tmpl")))
	var got strings.Builder
	require.NoError(t, tmpl.Execute(&got, map[string]excerpt{
		"chunking":  newExcerpt(analyze(runtest.Chunking())),
		"curve":     newExcerpt(analyze(runtest.ChunkSizes())),
		"disturbed": newExcerpt(analyze(disturbedRun())),
		"failover":  newExcerpt(analyze(runtest.Failover())),
		"quick":     newExcerpt(analyze(runtest.Quick())),
		"stores":    newExcerpt(analyze(runtest.Stores())),
	}))
	golden.Check(t, filepath.Join("testdata", "excerpts.md"), got.String())
}

// The page must show the figures and verdicts of the terminal, which for a curve are not medians.
func TestExcerptAgreesWithTerminal(t *testing.T) {
	r := analyze(runtest.ChunkSizes())
	terminal := strings.Fields(strings.Map(func(c rune) rune {
		if strings.ContainsRune("█▉▊▋▌▍▎▏", c) {
			return -1
		}
		return c
	}, page.Digest(r).Text()))

	table, err := newExcerpt(r).Table("MB/s")
	require.NoError(t, err)
	rows := strings.Split(table, "\n")[4:]
	require.Len(t, rows, 4)
	for _, row := range rows {
		cells := strings.Split(strings.Trim(row, "| "), " | ")
		require.Len(t, cells, 3, row)
		assert.Contains(t, strings.Join(terminal, " "), strings.Join(cells, " "))
	}
}

func TestExcerptSelectsWholeGroups(t *testing.T) {
	e := newExcerpt(analyze(runtest.Stores()))
	selected, err := e.Where("op=put, clients=64")
	require.NoError(t, err)
	assert.Equal(t, e.groups[1:2], selected.groups)

	_, err = e.Where("target=nats")
	require.ErrorContains(t, err, "has target=nats in all of its variants")
	_, err = e.Table("speed")
	require.ErrorContains(t, err, `no metric "speed"`)
	_, err = e.WithCeiling(e)
	require.ErrorContains(t, err, "has no simulation of")
}

func TestNoteOnFailedReadBackIsProse(t *testing.T) {
	run := runtest.Failover()
	run.Trials[len(run.Trials)-1].Unverified = "dial tcp 127.0.0.1:1: connect: connection refused"
	notes := strings.Join(newExcerpt(analyze(run)).Notes(), "\n")
	assert.Regexp(t, `In 1 trial of the variant “[^”]+”, acknowledged keys could not be read back`, notes)
	assert.NotContains(t, notes, "127.0.0.1")
}

func TestFailedReadBacksShareANote(t *testing.T) {
	run := runtest.Failover()
	trials := run.TrialsOf(run.Trials[len(run.Trials)-1].Variant, results.TrialMeasured)
	trials[0].Unverified = "dial tcp 127.0.0.1:1: connect: connection refused"
	trials[1].Unverified = "dial tcp 127.0.0.1:2: connect: connection refused"
	notes := strings.Join(newExcerpt(analyze(run)).Notes(), "\n")
	assert.Regexp(t, `In 2 trials of the variant “[^”]+”, acknowledged keys could not be read back, so any`, notes)
	assert.Equal(t, 1, strings.Count(notes, "could not be read back"))
}

func TestNotesNameTheStore(t *testing.T) {
	run := runtest.Stores()
	var nats results.Variant
	for _, v := range run.MeasuredVariants() {
		if v.Params["target"] == "nats" {
			nats = *v
			run.TrialsOf(v.ID, results.TrialMeasured)[0].Warnings.Add(warning.Election.New())
		}
	}
	run.Warnings.Add(warning.Speedup.New("variant", nats.Name, "factor", "2.0x").About(nats.ID))
	notes := strings.Join(newExcerpt(analyze(run)).Notes(), "\n")
	assert.Contains(t, notes, "In 3 trials of NATS, a leader election occurred during the measurement window.")
	assert.Regexp(t, `The variant “[^”]+, NATS” was not warmed up`, notes)
}

func TestPartialPartitionHasAName(t *testing.T) {
	config := map[string]string{"events": "partition leader from follower at 1s for 2s"}
	assert.Contains(t, describeEvent(&results.Variant{Config: config}), "leader loses one follower for 2")
}

// The rows of the failover experiment that share an event and an election timeout can be told apart.
func TestEventNamesWhatDelaysRecovery(t *testing.T) {
	for want, config := range map[string]map[string]string{
		"leader killed":                      {"read": "linearizable", "failure-detector": "connection"},
		"leader killed, lease reads":         {"read": "lease"},
		"leader killed, detected by timeout": {"failure-detector": "timeout"},
	} {
		config["events"] = "kill leader at 1s"
		assert.Equal(t, want, describeEvent(&results.Variant{Config: config}))
	}
}
