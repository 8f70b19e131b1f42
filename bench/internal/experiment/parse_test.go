package experiment

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/cli"
)

func TestParse(t *testing.T) {
	want := &Experiment{
		Source:   sampleYAML,
		Name:     "sample",
		Question: "Which?",
		Assignments: []Assignment{
			{Key: "topology", Values: []string{"in-process"}},
			{Key: "value-size", Values: []string{"1MiB"}},
			{Key: "clients", Values: []string{"1", "16"}, Varies: true},
			{Key: "link-delay", Values: []string{"0s", "1ms"}, Varies: true},
			{Key: "chunking", Values: []string{"raft"}, Varies: true, Alternative: 1},
			{Key: "append-size", Values: []string{"1MiB"}, Varies: true, Alternative: 1},
			{Key: "chunking", Values: []string{"fragment"}, Varies: true, Alternative: 2},
			{Key: "chunk-size", Values: []string{"256KiB", "auto"}, Varies: true, Alternative: 2},
		},
		Alternatives: 2,
		Baseline:     param.Key{{Name: "chunking", Value: "raft"}, {Name: "append-size", Value: "1MiB"}},
		Kind:         results.RunComparison,
		GroupBy:      []string{"link-delay"},
		Metric:       "p99-latency-ns",
		Measure: Measure{
			WarmupRange: AnyLength(), DurationRange: AnyLength(),
			Warmup: time.Second, Duration: 2 * time.Second, Repetitions: 7, Slices: AutoSlices,
			ProfileDuration: 20 * time.Second,
			ProfileKind:     "cpu",
			ProfileVariants: ProfilePair,
		},
		MeasureOrigins: map[string]Origin{},
		HasOwnWindow:   true,
	}
	assert.Empty(t, cmp.Diff(want, parse(t, sampleYAML), cmpopts.IgnoreUnexported(Experiment{}),
		cmpopts.IgnoreFields(Assignment{}, "Line")), "(-want +got)")
}

func TestParseErrors(t *testing.T) {
	const (
		validKeys = "; the valid keys are name, question, subject, fixed, vary, include, baseline, group-by, " +
			"descriptive, pairs, metric, columns, labels, exceptions, reasons, assumes, adaptive, measure"
		validMeasureKeys = "; the valid keys are warmup, duration, repetitions, slices, interval, " +
			"profile-duration, profile-variants, profile-kind"
		validMetrics = " is not one of auto, ops/s, MB/s, p50, p90, p99, p99.9, max, catch-up, downtime, leader-cpu, " +
			"fsyncs/op, memory, or a percentile of one operation type, such as put-p99 or small-p99"
	)
	for name, tt := range map[string]struct{ source, want string }{
		"empty":          {source: "", want: "the experiment is empty"},
		"only a comment": {source: "# nothing\n", want: "the experiment is empty"},
		"only a marker":  {source: "---\n", want: "the experiment is empty"},
		"not a mapping":  {source: "- a\n", want: `line 1: expected lines of the form "KEY: VALUE"` + validKeys},
		"unknown key in a merge": {
			source: "<<: {name: x, split-on: op}\n",
			want:   `line 1: unknown key "split-on"` + validKeys,
		},
		"syntax error": {
			source: "name: x\nfixed: {clients: 1\n",
			want:   "yaml: line 1: did not find expected ',' or '}'",
		},
		"second document": {
			source: "name: x\n---\nname: y\n",
			want:   "found a second YAML document; use one file for each experiment",
		},
		"misspelled key": {
			source: "name: x\n\nquestoin: y\n",
			want:   `line 3: unknown key "questoin" (did you mean question?)` + validKeys,
		},
		"unknown key": {
			source: "name: x\nsplit-on: [op]\n",
			want:   `line 2: unknown key "split-on"` + validKeys,
		},
		"duplicate key": {
			source: "name: x\nquestion: a\nname: y\n",
			want:   `line 3: "name" is already in line 1; give each key only once`,
		},
		"duplicate setting": {
			source: "name: x\nfixed:\n  clients: 1\n  clients: 2\n",
			want:   `line 4: "clients" is already in line 3; give each key only once`,
		},
		"no name": {
			source: "question: y\n",
			want:   `name "" must consist of 1 to 64 lowercase letters, digits and dashes`,
		},
		"misspelled setting": {
			source: "name: x\nfixed: {\n  chunk-sise: 1}\n",
			want:   `line 3: unknown setting "chunk-sise" (did you mean chunk-size?); "show --fields" lists all settings`,
		},
		"misspelled value": {
			source: "name: x\nfixed: {op: mixd}\n",
			want:   `line 2: op="mixd" is not one of put, get, scan, insert, rmw, mixed (did you mean mixed?)`,
		},
		"wrong type": {
			source: "name: x\nfixed:\n  clients: many\n",
			want:   `line 3: clients="many" is not an integer`,
		},
		"above the maximum": {
			source: "name: x\nvary:\n  attempt-timeout: [1s, 2h]\n",
			want:   "line 3: attempt-timeout=2h0m0s exceeds the maximum 1h",
		},
		"zero rate": {
			source: "name: x\nfixed:\n  rate: 0\n",
			want:   "line 3: rate=0 would send nothing; use a positive rate, or rate=auto for a closed loop",
		},
		"list under fixed": {
			source: "name: x\nfixed:\n  clients: [1, 2]\n",
			want:   `line 3: clients must have a single value here; lists belong under "vary" or "include"`,
		},
		"mapping as a value": {
			source: "name: x\nfixed:\n  clients: {a: 1}\n",
			want:   "line 3: cannot unmarshal !!map into string",
		},
		"mapping in a list": {
			source: "name: x\nvary: {codec: [{}]}\n",
			want:   "line 2: cannot unmarshal !!map into string",
		},
		"empty list": {
			source: "name: x\nvary:\n  clients: []\n",
			want:   "line 3: clients has no value",
		},
		"duplicate value": {
			source: "name: x\nvary:\n  value-size: [1MiB, 1024KiB]\n",
			want:   "line 3: value-size=1MiB is listed twice",
		},
		"include is not a list": {
			source: "name: x\ninclude: {clients: 1}\n",
			want:   "line 2: expected a list of mappings, of the form [{NAME: VALUE, ...}, ...]",
		},
		"only a baseline": {
			source: "name: x\nbaseline: {clients: 1}\n",
			want:   `"baseline" has nothing to be compared with; add "vary" or "include"`,
		},
		"group by a fixed setting": {
			source: "name: x\nvary: {clients: [1, 2]}\ngroup-by: [value-size]\n",
			want:   `cannot group by "value-size", which does not vary`,
		},
		"unknown metric": {
			source: "name: x\nmetric: speed\n",
			want:   `metric "speed"` + validMetrics,
		},
		"misspelled metric": {
			source: "name: x\nmetric: downtim\n",
			want:   `metric "downtim"` + validMetrics + " (did you mean downtime?)",
		},
		"unknown key under measure": {
			source: "name: x\nmeasure:\n  rounds: 3\n",
			want:   `line 3: unknown key "rounds" under "measure"` + validMeasureKeys,
		},
		"incomplete key under measure": {
			source: "name: x\nmeasure:\n  profile: 1s\n",
			want: `line 3: unknown key "profile" under "measure" ` +
				`(did you mean profile-kind, profile-duration or profile-variants?)` + validMeasureKeys,
		},
		"list under measure": {
			source: "name: x\nmeasure: {warmup: [1s, 2s]}\n",
			want:   "line 2: warmup must have a single value",
		},
		"not a duration": {
			source: "name: x\nmeasure: {warmup: 3}\n",
			want:   `line 2: warmup="3" is not a duration such as 5ms or 1s`,
		},
		"no repetitions": {
			source: "name: x\nmeasure: {repetitions: 0}\n",
			want:   "line 2: repetitions=0 must be at least 1",
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Parse([]byte(tt.source), "x.yaml", targets)
			assert.ErrorAs(t, err, new(*cli.ExitError))
			assert.EqualError(t, err, "x.yaml: "+tt.want)
		})
	}
}

// documentKeys is maintained by hand, so check that the decoder has a field for each of its keys.
func TestDocumentKeysAreKnown(t *testing.T) {
	decoder := yaml.NewDecoder(strings.NewReader(strings.Join(documentKeys, ":\n") + ":\n"))
	decoder.KnownFields(true)
	assert.NoError(t, decoder.Decode(new(document)))
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(sampleYAML))
	f.Add([]byte("name: x\nvary: {clients: [1]}\ninclude: [{}]\n"))
	f.Add([]byte("a: &a [*a]"))
	f.Add([]byte("<<: {name: x}"))
	f.Fuzz(func(t *testing.T, source []byte) {
		if _, err := Parse(source, "fuzz.yaml", targets); err != nil {
			require.ErrorAs(t, err, new(*cli.ExitError))
		}
	})
}
