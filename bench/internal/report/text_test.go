package report

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

func TestFormatDelta(t *testing.T) {
	for want, ratio := range map[string]stats.Estimate{
		"-86% [-88%, -85%]": {Center: 0.14, Lo: 0.12, Hi: 0.15},
		"+0.6% [-2%, +3%]":  {Center: 1.006, Lo: 0.98, Hi: 1.03},
		"0% [0%, 0%]":       {Center: 1, Lo: 0.9999, Hi: 1.0001},
		"2.3x [1.9x, 2.6x]": {Center: 2.3, Lo: 1.9, Hi: 2.6},
	} {
		ratio.Confidence = stats.Confidence
		assert.Equal(t, want, phrase.Delta(ratio)+" "+phrase.DeltaBounds(ratio))
	}
}

func TestFormatValues(t *testing.T) {
	assert.Equal(t, "45.2", columnOf(results.MetricBytesPerSecond).format(45.2e6))
	assert.Equal(t, "unlimited", phrase.SettingValue("link-bandwidth", "0"))
	assert.Equal(t, "closed loop", phrase.SettingValue("rate", "0"))
	assert.Equal(t, "0", phrase.SettingValue("clients", "0"))
	assert.Equal(t, "value-size=256B", phrase.Setting("value-size", "256"))
	assert.Equal(t, "rate=0 (closed loop)", phrase.Setting("rate", "0"))
}

// A change that differs from the ratio of the medians next to it is explained.
func TestPairingNote(t *testing.T) {
	r := chunkSizeReport()
	assert.Empty(t, r.pairingNote())
	r.Summary.Variants[1].Ratio.Center *= 1.05
	assert.Contains(t, renderText(t, r), "Changes are paired by repetition")
}

// Warnings name variants by their settings, and the mark for few samples is explained only if used.
func TestTextIsSelfExplanatory(t *testing.T) {
	r := chunkSizeReport()
	r.Summary.Curves = nil
	assert.NotContains(t, renderText(t, r), FewSamplesNote, "there is no room for the p99 column")
	r.Run.Experiment.Axes = slices.DeleteFunc(r.Run.Experiment.Axes, func(axis string) bool {
		return axis == "link-bandwidth"
	})
	assert.Contains(t, renderText(t, r), FewSamplesNote)
	for i := range r.Run.Trials {
		r.Run.Trials[i].Operations = 1e6
	}
	r.Run.Trials[0].Warn("a leader was elected in the window")
	Analyze(r)
	text := unwrap(renderText(t, r))
	assert.NotContains(t, text, FewSamplesNote)
	assert.Contains(t, text, "chunking=raft/chunk-size=1MiB, repetition 1: a leader was elected")
	assert.NotContains(t, text, "v01")
}

func TestTextHasNoControlCharacters(t *testing.T) {
	r := chunkSizeReport()
	r.Run.Experiment.Question = "clear \x1b[2J and \u009b31m \r\n lines"
	r.Run.Variants[0].Params["chunking"] = "a|b\x07`*<script>"
	Analyze(r)
	assert.False(t, strings.ContainsAny(renderText(t, r), "\x1b\x07\u009b\r"))
}

func TestRerunCommand(t *testing.T) {
	for _, tt := range []struct {
		args []string
		want string
	}{
		{args: []string{"quick"}, want: "quick --seed 9"},
		{args: []string{"--seed", "8"}, want: "--seed 9"},
		{args: []string{"quick", "--target", "http"}, want: "quick --target http --seed 9"},
		{args: []string{"--out", "dir", "--out=dir", "quick"}, want: "quick --seed 9"},
		{args: []string{"my file.yaml", "--set=a='b'"}, want: `'my file.yaml' '--set=a='\''b'\''' --seed 9`},
	} {
		r := &Report{Run: &results.Run{Command: append([]string{"raftbench", "run"}, tt.args...)}}
		assert.Equal(t, "raftbench run "+tt.want, r.RerunCommand("--seed", "9"))
	}
}

// With several runs, as in make bench, each check names its experiment, and a warning that they
// share appears once.
func TestTextOfSeveralRuns(t *testing.T) {
	first := topologyReport()
	second := chunkSizeReport()
	first.Summary.Warnings = []analysis.Warning{
		{Kind: analysis.WarnRun, Message: "the machine was busy"},
		{Kind: analysis.WarnRun, Message: "the disk was full"},
	}
	second.Summary.Warnings = first.Summary.Warnings[:1]
	text := renderText(t, first, second)
	for _, want := range []string{
		"the machine was busy",
		"\n  !  Experiment 1: the machine was busy\n",
		"\n  !  Experiment 1: the disk was full\n",
		"\n  ✓  Experiment 2: ",
	} {
		assert.Equal(t, 1, strings.Count(text, want), "%q in:\n%s", want, text)
	}
}

// The commit is that of raftkv or, for another store, that of raftbench.
func TestShortCommit(t *testing.T) {
	for serverInfo, want := range map[string]string{
		"":                                  "0123456",
		"etcd 3.6.5":                        "0123456",
		"89abcdef-dirty go1.26, etcd 3.6.5": "89abcdef-dirty",
		"unknown go1.26":                    "unknown",
	} {
		assert.Equal(t, want, ShortCommit(results.Environment{Commit: "0123456", ServerInfo: serverInfo}), serverInfo)
	}
}

func TestFormatBuild(t *testing.T) {
	for want, env := range map[string]results.Environment{
		"raftlab 1.2.3 (0123456)": {Version: "1.2.3", Commit: "0123456", ServerInfo: "etcd 3.6.5"},
		"raftlab 1.0.0 (89abcde)": {Version: "1.2.3", ServerVersion: "1.0.0", ServerInfo: "89abcde go1.26"},
		"raftlab 1.2.3":           {Version: "1.2.3", Commit: "unknown"}, // a user's own program
		"raftlab 0123456":         {Commit: "0123456"},                   // a run that recorded no version
	} {
		assert.Equal(t, want, FormatBuild(env))
	}
}

// The first lines say whether writes wait for a disk, and whether the CPU limited throughput.
func TestEnvironmentNotes(t *testing.T) {
	const inMemory = "Storage is in memory (no fsync)."
	r := topologyReport()
	assert.Equal(t, []string{inMemory, "The load generator used up to 28% of the CPU."}, environmentNotes(r))

	r.Run.BackgroundCPU = 0.15
	Analyze(r)
	r.Run.Variants[0].Config["storage"] = "wal" // the echo server has no storage
	assert.Equal(t, []string{
		inMemory,
		"CPU-bound: the load generator used up to 28% of the CPU; expect more on dedicated hosts.",
	}, environmentNotes(r))

	r.Run.BackgroundCPU = 0.9
	assert.Contains(t, environmentNotes(r),
		"CPU-bound: other programs used 90% of the CPU; expect higher throughput on an idle host.")

	for _, v := range r.Run.MeasuredVariants() {
		v.Config["rate"] = "500"
	}
	_, isCPUBound := CPUNote([]*Report{r})
	assert.False(t, isCPUBound, "in an open loop, the rate sets the throughput")

	maps.Copy(r.Run.MeasuredVariants()[0].Config, map[string]string{"storage": "wal", "sync": "never"})
	assert.Empty(t, StorageNote([]*Report{r}), "the variants differ in storage")
}

// A latency means little without the rate at which it was measured.
func TestFixedRateIsShown(t *testing.T) {
	r := leaderKillReport()
	assert.NotContains(t, renderText(t, r), "rate=")
	for _, v := range r.Run.MeasuredVariants() {
		v.Config["rate"] = "600"
	}
	assert.Contains(t, renderText(t, r), "rate=600")
}

func TestRangeHeading(t *testing.T) {
	require.Equal(t, "min–max", throughputReport().rangeHeading(results.MetricThroughput), "four repetitions")
	require.Equal(t, phrase.CILabel, rankingReport().rangeHeading(results.MetricThroughput), "eight repetitions")
}
