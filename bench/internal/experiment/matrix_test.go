package experiment

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/results"
)

var update = flag.Bool("update", false, "rewrite the goldens in testdata")

// matrixText shows a matrix as the goldens have it.
func matrixText(m *Matrix) string {
	var b strings.Builder
	fmt.Fprintf(&b, "axes %s\n", strings.Join(m.Axes, " "))
	for _, v := range m.Variants {
		fmt.Fprintf(&b, "%s %s", v.ID, v.Name)
		if v.Role != results.RoleMeasured {
			b.WriteString(" " + v.Role)
		}
		if v.Baseline {
			b.WriteString(" baseline")
		}
		if v.BaselineID != "" {
			b.WriteString(" against " + v.BaselineID)
		}
		if len(v.EchoIDs) > 0 {
			b.WriteString(" below " + strings.Join(v.EchoIDs, ", "))
		}
		b.WriteByte('\n')
	}
	for _, s := range m.Skipped {
		fmt.Fprintf(&b, "skipped %s: %s\n", describeParams(s.Params), s.Reason)
	}
	return b.String()
}

func describeParams(params map[string]string) string {
	var parts []string
	for _, k := range slices.Sorted(maps.Keys(params)) {
		parts = append(parts, k+"="+params[k])
	}
	return strings.Join(parts, " ")
}

func parse(t testing.TB, source string) *Experiment {
	t.Helper()
	e, err := parseBuiltIn([]byte(source), "test.yaml")
	require.NoError(t, err)
	return e
}

func TestExpandGolden(t *testing.T) {
	cases := map[string]func(t *testing.T) *Experiment{
		"sample": func(t *testing.T) *Experiment { return parse(t, sampleYAML) },
		"sample-vary": func(t *testing.T) *Experiment {
			// The first value is the baseline.
			e := parse(t, sampleYAML)
			require.NoError(t, e.SetVary("chunking", []string{"none", "fragment"}))
			return e
		},
		"sample-set": func(t *testing.T) *Experiment {
			e := parse(t, sampleYAML)
			require.NoError(t, e.Set("chunk-size", "64KiB"))
			return e
		},
		"inert": func(t *testing.T) *Experiment {
			// A setting that is not read makes no variant.
			return parse(t, "name: x\nceiling: none\nvary: {chunking: [none, raft, fragment, reactive], chunk-size: [64KiB, 1MiB]}\n")
		},
		"impossible": func(t *testing.T) *Experiment {
			return parse(t, "name: x\nvary: {value-size: [1MiB, 8MiB], chunking: [none, fragment], chunk-size: [1MiB, 8MiB]}\n")
		},
		"targets": func(t *testing.T) *Experiment {
			return parse(t, "name: x\nvary: {topology: [in-process, processes], target: [raftkv, direct, echo], calls: [unary, batched], rate: [auto, 1000]}\n")
		},
		"baseline-alone": func(t *testing.T) *Experiment {
			// With no comparison, the experiment says how many A/A arms there are.
			return parse(t, "name: x\nceiling: none\nvary: {clients: [1, 16]}\nbaseline: {nodes: 3}\ngroup-by: [clients]\n")
		},
		"each": func(t *testing.T) *Experiment {
			// One baseline for each value-size. What --set gives a setting is no change any more.
			e := parse(t, "name: x\nceiling: none\nfixed: {topology: processes, clients: 4}\nvary: {value-size: [256, 4MiB]}\ngroup-by: [value-size]\n"+
				"each: {codec: proto, chunk-size: [16KiB, 4MiB], lanes: shared}\n")
			require.NoError(t, e.Set("lanes", "shared"))
			return e
		},
		"one": func(t *testing.T) *Experiment { return parse(t, "name: x\n") },
	}
	for _, name := range Names() {
		cases[name] = func(t *testing.T) *Experiment {
			e, err := Load(name)
			require.NoError(t, err)
			return e
		}
	}
	for name, make := range cases {
		t.Run(name, func(t *testing.T) {
			m, err := Expand(make(t))
			require.NoError(t, err)
			got := matrixText(m)
			golden := filepath.Join("testdata", "matrix-"+name+".txt")
			if *update {
				require.NoError(t, os.WriteFile(golden, []byte(got), 0o600))
			}
			want, err := os.ReadFile(golden)
			require.NoError(t, err)
			diff := cmp.Diff(string(want), got)
			assert.Equal(t, "", diff, "matrix (-want +got):\n%s", diff)
		})
	}
}

func TestExpandFaults(t *testing.T) {
	for source, want := range map[string]string{
		"name: x\nfixed: {chunk-size: 8MiB}\n":                                                "no variant is possible: chunk-size=8MiB exceeds max-message-size=4MiB",
		"name: x\nfixed: {election-ticks: 1}\n":                                               "no variant is possible: election-ticks=1 must be at least 2",
		"name: x\nvary: {clients: [1, 2]}\nbaseline: {topology: processes, target: direct}\n": "no variant has the baseline's settings",
		"name: x\nfixed: {topology: processes, target: direct}\n":                             "no variant is possible: target direct drives nodes in this process, not topology processes",
	} {
		_, err := Expand(parse(t, source))
		require.Error(t, err, "%q", source)
		require.Equal(t, want, err.Error(), "%q", source)
	}
}

// TestConnsFollowClients: a node serves 1,024 calls per connection. More clients would wait for
// each other and measure that queue.
func TestConnsFollowClients(t *testing.T) {
	const left = " conns=1 2500 clients need 3 connections"
	for source, want := range map[string]string{
		"vary: {clients: [1024, 1025, 100000]}\n":                   "1 2 98",
		"fixed: {clients: 2500}\nvary: {conns: [1, 3, 4]}\n":        "3 4" + left,
		"fixed: {clients: 2500}\nvary: {calls: [unary, batched]}\n": "3 1",
		"fixed: {clients: 2500, conns: 1}\n":                        "3" + left,
		"fixed: {clients: 2500, conns: 1, target: direct}\n":        "1 conns=1 no effect without gRPC calls from clients",
	} {
		m, err := Expand(parse(t, "name: x\nceiling: none\n"+source))
		require.NoError(t, err)
		var got []string
		for _, v := range m.Variants {
			got = append(got, v.Config["conns"])
		}
		for _, s := range m.Skipped {
			got = append(got, describeParams(s.Params), s.Reason)
		}
		assert.Equal(t, want, strings.Join(got, " "), "%sgot %q", source, got)
	}
}

// TestOverridesLeaveAPlan: whatever --set makes of an experiment, all that is possible is
// run, if need be without a baseline or a setting to judge, and the rest is told.
func TestOverridesLeaveAPlan(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	overrides := []Field{{"target", results.TargetDirect}, {"target", results.TargetEcho}, {"conns", "0"}, {"chunk-size", "0"}}
	topology, _ := new(Settings).lookup("topology")
	for _, value := range topology.Values {
		overrides = append(overrides, Field{"topology", value})
	}
	for _, name := range Names() {
		for _, o := range overrides {
			e, err := Load(name)
			if err == nil {
				err = e.Set(o.Key, o.Value)
			}
			if err == nil && o.Value == cluster.External {
				err = e.SetExternal()
			}
			require.NoError(t, err)
			m, err := Expand(e)
			if err != nil {
				assert.Regexp(t, "^no (variant|event) is possible: ", err.Error(), "%s with %s=%s", name, o.Key, o.Value)
				continue
			}
			if storage := m.Variants[0].Config["storage"]; o.Value == cluster.External && storage != "" {
				t.Errorf("%s claims that the nodes of others have storage %s", name, storage)
			}
		}
	}
	e := parse(t, "name: x\nceiling: none\ninclude:\n  - {topology: in-process, target: direct}\n  - {topology: in-process, target: raftkv}\nbaseline: {topology: in-process, target: direct}\n")
	require.NoError(t, e.Set("topology", cluster.Processes))
	m, err := Expand(e)
	require.NoError(t, err)
	const left = "skipped target=direct topology=processes: there are no verdicts, since no variant has the baseline's settings\n"
	text := matrixText(m)
	require.Contains(t, text, "v01 target=raftkv", "a baseline that is not possible:\n%s", text)
	require.True(t, strings.HasSuffix(text, left), "a baseline that is not possible:\n%s", text)
}

// Axes that a drawn experiment picks from.
var drawnAxes = map[string][]string{
	"topology":   {"in-process", "processes"},
	"target":     {"raftkv", "direct"},
	"calls":      {"unary", "batched"},
	"clients":    {"1", "16", "256"},
	"chunking":   {"none", "raft", "reactive", "fragment"},
	"chunk-size": {"64KiB", "1MiB", "8MiB", "auto"},
	"value-size": {"256", "1MiB", "8MiB"},
	"op":         {"put", "get", "mixed"},
	"read-ratio": {"0.5", "0.9"},
	"read":       {"linearizable", "lease", "follower", "stale"},
	"link-delay": {"0s", "1ms"},
}

func drawExperiment(rt *rapid.T) *Experiment {
	e := &Experiment{Name: "drawn", Metric: "ops/s", Measure: Measure{Duration: time.Second}, SkipAA: true}
	e.MeasureEcho = rapid.Bool().Draw(rt, "ceiling")
	keys := slices.Sorted(maps.Keys(drawnAxes))
	values := func(key string) []string {
		return rapid.SliceOfNDistinct(rapid.SampledFrom(drawnAxes[key]), 1, 3, rapid.ID[string]).Draw(rt, key)
	}
	for range rapid.IntRange(1, 3).Draw(rt, "alternatives") {
		var axes []Axis
		for _, key := range rapid.SliceOfNDistinct(rapid.SampledFrom(keys), 0, 3, rapid.ID[string]).Draw(rt, "axes") {
			axes = append(axes, Axis{key, values(key)})
		}
		e.Alternatives = append(e.Alternatives, axes)
	}
	for _, key := range rapid.SliceOfNDistinct(rapid.SampledFrom(keys), 0, 3, rapid.ID[string]).Draw(rt, "vary") {
		require.NoError(rt, e.SetVary(key, values(key)))
	}
	return e
}

func TestExpandProperties(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		e := drawExperiment(rt)
		setKey := rapid.SampledFrom(slices.Sorted(maps.Keys(drawnAxes))).Draw(rt, "set")
		setValue, err := canonical(setKey, drawnAxes[setKey][0])
		require.NoError(rt, err)
		if rapid.Bool().Draw(rt, "apply set") {
			require.NoError(rt, e.Set(setKey, setValue))
		} else {
			setKey = ""
		}
		product := 0
		for _, axes := range e.Alternatives {
			product += len(crossProduct(axes))
		}

		m, err := Expand(e)
		if err != nil {
			if !strings.HasPrefix(err.Error(), "no variant is possible") && !strings.Contains(err.Error(), " has no effect without ") {
				rt.Fatal(err)
			}
			return
		}
		again, err := Expand(e)
		require.NoError(rt, err, "expanding twice differs")
		require.Equal(rt, matrixText(again), matrixText(m), "expanding twice differs")
		measured := 0
		identities, names := map[string]string{}, map[string]bool{}
		for i, v := range m.Variants {
			require.Equal(rt, fmt.Sprintf("v%02d", i+1), v.ID, "variant %d is %s", i, v.ID)
			require.False(rt, names[v.Name], "two variants are %s", v.Name)
			names[v.Name] = true
			id := fmt.Sprint(v.Settings.Map())
			require.Empty(rt, identities[id], "%s is the same", v.Name)
			identities[id] = v.Name
			if v.Role == results.RoleMeasured {
				measured++
			} else if v.Role == results.RoleEcho && (v.Settings.Target != results.TargetEcho || v.Settings.Load.Rate != 0) {
				rt.Fatalf("ceiling %s is no echo in a closed loop", v.Name)
			}
			if v.Role == results.RoleMeasured && setKey != "" && v.Settings.Get(setKey) != setValue {
				// Only an inert field may have another value.
				if _, named := v.Params[setKey]; named {
					rt.Fatalf("%s has %s, set was %s", v.Name, v.Settings.Get(setKey), setValue)
				}
			}
			c := v.Settings.Node
			c.ID = 1
			require.NoError(rt, c.Validate(), "%s", v.Name)
			for key, value := range v.Params {
				if v.Config[key] != value {
					rt.Fatalf("%s: %s is %s in params and %s in config", v.Name, key, value, v.Config[key])
				}
			}
		}
		require.LessOrEqual(rt, measured, product, "%d variants of a product of %d", measured, product)
	})
}

func TestOrder(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		seed, repetition := rapid.Uint64().Draw(rt, "seed"), rapid.IntRange(1, 9).Draw(rt, "block")
		n := rapid.IntRange(0, 50).Draw(rt, "n")
		order := ShuffledOrder(seed, repetition, n)
		require.True(rt, slices.Equal(order, ShuffledOrder(seed, repetition, n)), "the same seed gives another order")
		slices.Sort(order)
		for i, v := range order {
			require.Equal(rt, v, i, "not a permutation: %v", order)
		}
	})
	assert.False(t, slices.Equal(ShuffledOrder(1, 1, 30), ShuffledOrder(1, 2, 30)), "two blocks have the same order")
}
