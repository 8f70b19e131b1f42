package experiment

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

func TestParseFaults(t *testing.T) {
	for _, c := range []struct {
		name, source, want string
	}{
		{"empty", "", "experiment is empty"},
		{"only a comment", "# nothing\n", "experiment is empty"},
		{"not a mapping", "- a\n", "line 1: cannot unmarshal !!seq into experiment.document"},
		{"broken", "name: x\nfixed: {clients: 1\n", "yaml: line 1: did not find expected ',' or '}'"},
		{"second document", "name: x\n---\nname: y\n", "a second document; an experiment is one"},
		{"unknown key", "name: x\n\nquestoin: y\n", "line 3: field questoin not found in type experiment.document"},
		{"duplicate key", "name: x\nquestion: a\nname: y\n", `line 3: mapping key "name" already defined at line 1`},
		{"duplicate field", "name: x\nfixed:\n  clients: 1\n  clients: 2\n", `line 4: mapping key "clients" already defined at line 3`},
		{"no name", "question: y\n", `name "" must be lower-case letters, digits and dashes`},
		{"unknown field", "name: x\nfixed: {\n  chunk-sise: 1}\n", `line 3: unknown setting "chunk-sise"; the command show --fields lists all`},
		{"wrong type", "name: x\nfixed:\n  clients: many\n", `line 3: clients="many" is not an integer`},
		{"above the maximum", "name: x\nvary:\n  attempt-timeout: [1s, 2h]\n", "line 3: attempt-timeout=2h0m0s exceeds the maximum 1h"},
		{"rate of nothing", "name: x\nfixed:\n  rate: 0\n", "line 3: rate 0 sends nothing; it must be greater than 0, or auto for a closed loop"},
		{"list under fixed", "name: x\nfixed:\n  clients: [1, 2]\n", "line 3: clients takes one value under fixed and baseline; lists go under vary, include or each"},
		{"mapping as value", "name: x\nfixed:\n  clients: {a: 1}\n", "line 3: cannot unmarshal !!map into string"},
		{"empty list", "name: x\nvary:\n  clients: []\n", "line 3: clients has no value"},
		{"twice in a list", "name: x\nvary:\n  value-size: [1MiB, 1024KiB]\n", "line 3: value-size lists 1MiB twice"},
		{"include not a list", "name: x\ninclude: {clients: 1}\n", "line 2: cannot unmarshal !!map into []experiment.settings"},
		{"baseline alone", "name: x\nbaseline: {clients: 1}\n", "baseline without vary or include has nothing to compare with"},
		{"each and include", "name: x\ninclude: [{clients: 1}]\neach: {codec: proto}\n", "each has a baseline of its own: leave out include and baseline"},
		{"several settings at once", "name: x\neach: {codec: [{}]}\n", "line 2: cannot unmarshal !!map into string"},
		{"group-by fixed", "name: x\nvary: {clients: [1, 2]}\ngroup-by: [value-size]\n", "group-by names value-size, which does not vary"},
		{"metric", "name: x\nmetric: speed\n", `metric "speed" is not one of auto, ops/s, MB/s, p50, p90, p99, p99.9, max, downtime-ns, memory/data, ` +
			"or a percentile of one operation type, such as put-p99"},
		{"ceiling", "name: x\nceiling: sky\n", `ceiling "sky" is not echo or none`},
		{"unknown measure", "name: x\nmeasure:\n  block: 3\n", "line 3: block is not one of warmup, duration, blocks, interval and profile, with one value"},
		{"not a duration", "name: x\nmeasure: {warmup: 3}\n", `line 2: warmup="3" is not a duration such as 5ms or 1s`},
		{"no blocks", "name: x\nmeasure: {repetitions: 0}\n", "line 2: repetitions=0 must be at least 1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, err := Parse([]byte(c.source), "x.yaml")
			_, ok := errors.AsType[*results.UsageError](err)
			require.True(t, ok, "got %v, want a usage error", err)
			assert.Equal(t, "x.yaml: "+c.want, err.Error())
		})
	}
}

func TestUnknownExperiment(t *testing.T) {
	_, err := Load("quikc")
	require.ErrorContains(t, err, `no experiment "quikc"; there are batching, `)
}

const sampleYAML = `
name: sample
question: Which?
fixed: {topology: in-process, value-size: 1024KiB}
vary:
  clients: [1, 16]
  link-delay: [0s, 1ms]
include:
  - {chunking: raft, append-size: 1MiB}
  - {chunking: fragment, chunk-size: [256KiB, auto]}
baseline: {chunking: raft, append-size: 1MiB}
group-by: [link-delay]
metric: p99-latency-ns
measure: {warmup: 1s, duration: 2s, repetitions: 7}
`

func TestParse(t *testing.T) {
	e, err := parseBuiltIn([]byte(sampleYAML), "sample.yaml")
	require.NoError(t, err)
	want := &Experiment{
		Source: sampleYAML, Name: "sample", Question: "Which?",
		Fixed: []Field{{"topology", "in-process"}, {"value-size", "1MiB"}},
		Alternatives: [][]Axis{
			{
				{"clients", []string{"1", "16"}},
				{"link-delay", []string{"0s", "1ms"}},
				{"chunking", []string{"raft"}},
				{"append-size", []string{"1MiB"}},
			},
			{
				{"clients", []string{"1", "16"}},
				{"link-delay", []string{"0s", "1ms"}},
				{"chunking", []string{"fragment"}},
				{"chunk-size", []string{"256KiB", "auto"}},
			},
		},
		Baseline: []Field{{"chunking", "raft"}, {"append-size", "1MiB"}},
		GroupBy:  []string{"link-delay"}, Metric: "p99-latency-ns", MeasureEcho: true,

		Measure: Measure{Warmup: time.Second, Duration: 2 * time.Second, Repetitions: 7, ProfileDuration: time.Second},
	}
	diff := cmp.Diff(want, e)
	assert.Equal(t, "", diff, "parsed (-want +got):\n%s", diff)
}

func TestSet(t *testing.T) {
	e, err := Parse([]byte(sampleYAML), "sample.yaml")
	require.NoError(t, err)
	for key, value := range map[string]string{"chunking": "none", "link-delay": "3ms", "clients": "4"} {
		require.NoError(t, e.Set(key, value))
	}
	assert.Equal(t, []string{"append-size", "chunk-size"}, e.axisKeys(), "what still varies")
	if want := (Field{"chunking", "none"}); e.Baseline[0] != want {
		t.Errorf("baseline has %v, want %v", e.Baseline[0], want)
	}
	if len(e.GroupBy) != 0 {
		t.Errorf("answers are still by %v", e.GroupBy)
	}
}

func TestOverrideFaults(t *testing.T) {
	for _, c := range []struct {
		do   func(e *Experiment) error
		want string
	}{
		{func(e *Experiment) error { return e.Set("colour", "red") }, `--set colour: unknown setting "colour"; the command show --fields lists all`},
		{func(e *Experiment) error { return e.Set("clients", "x") }, `--set clients: clients="x" is not an integer`},
		{func(e *Experiment) error { return e.SetVary("value-size", []string{"1", "1B"}) }, `--vary value-size: lists 1 twice`},
		{func(e *Experiment) error { return e.SetVary("tick", []string{"fast"}) }, `--vary tick: tick="fast" is not a duration such as 5ms or 1s`},
	} {
		e, err := Parse([]byte(sampleYAML), "sample.yaml")
		require.NoError(t, err)
		err = c.do(e)
		var usage *results.UsageError
		require.True(t, errors.As(err, &usage), "got %v, want %s", err, c.want)
		require.Equal(t, c.want, err.Error())
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(sampleYAML))
	f.Add([]byte("name: x\nvary: {clients: [1]}\ninclude: [{}]\n"))
	f.Add([]byte("a: &a [*a]"))
	f.Add([]byte("<<: {name: x}"))
	f.Fuzz(func(t *testing.T, source []byte) {
		if _, err := Parse(source, "fuzz.yaml"); err != nil && !errors.As(err, new(*results.UsageError)) {
			t.Fatalf("%T is not a usage error: %v", err, err)
		}
	})
}

func TestIntervalIsBounded(t *testing.T) {
	for window, want := range map[time.Duration]time.Duration{
		50 * time.Millisecond: 50 * time.Millisecond,
		2 * time.Second:       200 * time.Millisecond,
		time.Minute:           time.Second,
		10 * time.Minute:      time.Second,
		time.Hour:             6 * time.Second,
	} {
		got := (Measure{Duration: window}).SeriesInterval()
		assert.Equal(t, want, got, "%v: every %v", window, got)
	}
}
