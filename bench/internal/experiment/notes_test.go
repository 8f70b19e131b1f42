package experiment

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

const annotated = `
name: mine
fixed: {topology: simulated, value-size: 1KiB}
vary: {append-size: [2KiB, 1MiB]}
columns: [leader-cpu, p99.9]
labels: {append-size=2048: 1 entry}
reasons: {avoid: {append-size: 2KiB}, because: It sends more messages.}
assumes: [value-size, link-delay, append-size]
`

func parseAnnotated(t *testing.T) *Experiment {
	t.Helper()
	e, err := Parse([]byte(annotated), "mine.yaml", NewRegistry())
	require.NoError(t, err)
	return e
}

func TestFileAnnotatesItsReport(t *testing.T) {
	e := parseAnnotated(t)
	m, err := Expand(e)
	require.NoError(t, err)
	assert.Equal(t, "append-size=2KiB (1 entry)", m.Variants[0].Key("append-size").Flags())
	assert.Equal(t, "append-size=2KiB", m.Variants[0].Name)
	assert.Equal(t, "append-size=1MiB", m.Variants[1].Key("append-size").Flags())
	assert.EqualValues(t, []string{results.MetricLeaderCPU, results.MetricP999}, e.Columns)
	require.Len(t, e.Reasons(), 1)
	assert.True(t, m.Variants[0].Matches(e.Reasons()[0].Avoid))
	assert.False(t, m.Variants[1].Matches(e.Reasons()[0].Avoid))
}

// With other values, an append of 2KiB would not hold one entry.
func TestFlagsThatBreakAnAssumptionRemoveTheWords(t *testing.T) {
	for _, tt := range []struct{ key, value, broken string }{
		{key: "value-size", value: "100", broken: "value-size"},
		{key: "link-delay", value: "1ms", broken: "link-delay"},
		{key: "link-delay@2", value: "1ms", broken: "link-delay@2"},
		{key: "append-size", value: "2KiB", broken: "append-size"},
		{key: "value-size", value: "1024"},
		{key: "link-delay", value: "0"},
		{key: "nodes", value: "5"},
	} {
		e := parseAnnotated(t)
		require.NoError(t, e.Set(tt.key, tt.value))
		m, err := Expand(e)
		require.NoError(t, err)
		assert.Equal(t, tt.broken, e.BrokenAssumption(), tt)
		assert.Equal(t, tt.broken == "", len(e.Reasons()) > 0, tt)
		assert.Equal(t, tt.broken == "", len(m.Variants[0].Labels) > 0, tt)
	}
}

func TestInvalidAnnotations(t *testing.T) {
	for source, want := range map[string]string{
		"labels: {conns=3: many}":                           `line 3: cannot label "conns=3"`,
		"labels: {conns: many}":                             `line 3: cannot label "conns"`,
		"labels: {conns=2: [a, b]}":                         `line 3: cannot label "conns=2"`,
		"labels: [conns]":                                   "line 3: expected a mapping",
		"reasons: It is faster.":                            "line 3: expected a reason of the form",
		"reasons: [{use: {conns: 2}}]":                      "line 3: expected a reason of the form",
		"reasons: [{because: It is faster.}]":               "line 3: expected a reason of the form",
		"reasons: [{use: {conns: 2}, because: a, b: c}]":    "line 3: expected a reason of the form",
		"reasons: [{use: {cons: 2}, because: It is fast}]":  `line 3: unknown setting "cons"`,
		"reasons: [{use: {conns: 3}, because: It is fast}]": "a reason is about conns=3, which no variant has",
		"columns: [p98]":                                    `column "p98" is not one of ops/s, `,
		"assumes: [cons]":                                   `"assumes" has the unknown setting "cons"`,
	} {
		_, err := Parse([]byte("name: x\nvary: {conns: [1, 2]}\n"+source), "x.yaml", NewRegistry())
		assert.ErrorContains(t, err, want, source)
	}
}

// A built-in experiment relies on windows that grow for its slow variants, so its copy needs them too.
func TestCopyOfABuiltInExperimentIsMeasuredAlike(t *testing.T) {
	files, err := filepath.Glob("experiments/*.yaml")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		builtIn, err := Load(strings.TrimSuffix(filepath.Base(file), ".yaml"), NewRegistry())
		require.NoError(t, err)
		own, err := Parse([]byte(builtIn.Source), file, NewRegistry())
		require.NoError(t, err)
		assert.Equal(t, builtIn.Measure, own.Measure, file)
		assert.False(t, own.IsExplicit("repetitions"), file)
	}
}

// A report says to keep only what the user has: the defaults, the first values of a flag, or a baseline of their own.
func TestOnlyABuiltInBaselineCanBeAMereReference(t *testing.T) {
	isCurrent := func(e *Experiment) bool {
		m, err := Expand(e)
		require.NoError(t, err)
		return m.Variant(m.Design.Groups[0].Baseline).IsCurrent()
	}
	for name, want := range map[string]bool{"chunk-size-short": true, "message-limit": false, "lanes": false} {
		e, err := Load(name, NewRegistry())
		require.NoError(t, err)
		assert.Equal(t, want, isCurrent(e), name)
	}

	listed, err := Load("chunk-size-short", NewRegistry())
	require.NoError(t, err)
	require.NoError(t, listed.SetVary("chunk-size", []string{"64KiB", "1MiB"}))
	assert.True(t, isCurrent(listed))

	own, err := Parse([]byte(annotated+"baseline: {append-size: 2KiB}"), "mine.yaml", NewRegistry())
	require.NoError(t, err)
	assert.True(t, isCurrent(own))
}
