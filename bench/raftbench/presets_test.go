package raftbench

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/testsupport/fakestore"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
)

func presetFile(t *testing.T, source string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "mine.yaml")
	require.NoError(t, os.WriteFile(path, []byte(source), 0o600))
	return path
}

// meaning is all that a command line decides about a run.
type meaning struct {
	run     *results.Run // without its presets
	measure experiment.Measure
	problem string
}

func meaningOf(t *testing.T, args string) (meaning, []results.Preset) {
	t.Helper()
	f := &runFlags{targets: withLibraries()}
	require.NoError(t, f.targets.AddSystem(fakestore.Stub("store", nil)))
	cmd := f.command()
	root := new(cobra.Command)
	root.AddCommand(cmd)
	addPerNodeFlags(root, strings.Fields(args))
	require.NoError(t, cmd.ParseFlags(strings.Fields(args)))
	e, m, err := f.expand(cmd, cmd.Flags().Arg(0))
	if err != nil {
		return meaning{problem: err.Error()}, nil
	}
	run := study.NewRun(e, m)
	run.Presets = nil
	run.Warnings = m.Warnings
	for _, v := range m.Variants {
		run.Variants = append(run.Variants, v.Variant)
	}
	return meaning{run: run, measure: e.Measure}, e.Presets
}

func TestBuiltInPresetsMeanTheirFlags(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, hasOneGoroutine)
	for _, name := range experiment.PresetNames() {
		preset, err := experiment.LoadPreset(name, withLibraries())
		require.NoError(t, err)
		assert.NotEmpty(t, preset.Description, name)
		assert.NotContains(t, experiment.Names(), name, "show takes both kinds of names")

		others := []string{"", "--topology simulated --rate 10,20", "--codec proto,zero-copy", "throughput"}
		if preset.Settings["target"] != "" {
			others = []string{"", "--rate 10,20"}
		}
		for _, rest := range others {
			got, applied := meaningOf(t, rest+" --preset "+name)
			require.Len(t, applied, 1, got.problem)
			var flags []string
			for _, key := range slices.Sorted(maps.Keys(preset.Settings)) {
				if _, applies := applied[0].Settings[key]; applies || key != "chunk-size" && key != "read" { // for events and gets
					flags = append(flags, "--set", key+"="+preset.Settings[key])
				}
			}
			want, _ := meaningOf(t, rest+" "+strings.Join(flags, " "))
			assert.Empty(t, got.problem, "%s %s", name, rest)
			assert.Equal(t, want, got, "%s %s", name, rest)
		}
	}
}

// Presets mean exactly the flags of those settings that are neither replaced nor skipped.
func TestPresetsMeanTheirFlags(t *testing.T) {
	const (
		far = "link-delay: 1ms, link-delay@2+3: 9ms"
		wal = "storage: wal, disk-delay: 2ms"
	)
	file := experimentFile(t, "name: x\nfixed: {keys: 5}\nvary: {nodes: [1, 3], clients: 2}\n")
	for name, tt := range map[string]struct{ presets, rest, flags, caveats, problem string }{
		"later preset wins":      {presets: "keys: 5, nodes: 5|keys: 7", flags: "--keys 7 --nodes 5"},
		"later preset, per node": {presets: far + "|link-delay: 2ms", flags: "--link-delay 2ms"},
		"flag wins":              {presets: far, rest: "--link-delay 2ms"},
		"list wins":              {presets: far, rest: "--vary link-delay=2ms,3ms"},
		"flag for one node":      {presets: far, rest: "--link-delay@2 5ms", flags: "--link-delay 1ms --link-delay@3 9ms"},
		"flag for the nodes":     {presets: far, rest: "--set link-delay@2+3=5ms", flags: "--link-delay 1ms"},
		"effect in one variant":  {presets: wal, rest: "--storage memory,wal", flags: "--disk-delay 2ms"},
		"need of a flag":         {presets: "storage: wal", rest: "--sync never", flags: "--storage wal"},
		"adapted load":           {presets: "value-size: 4MiB", rest: "quick", flags: "--value-size 4MiB"},
		"adapted trials":         {presets: "rate: 100", rest: "--nodes 1,3", flags: "--rate 100"},
		"window for events":      {presets: "events: none", rest: "--nodes 1,3", flags: "--events none"},
		"default hardware":       {presets: "cores: 0", rest: "--topology simulated --rate 9", flags: "--cores 0"},
		"experiment file": {
			presets: "keys: 7, nodes: 5, clients: 3", rest: file, flags: "--keys 7 --nodes 5 --clients 3",
			caveats: "It fixes nodes, which the experiment would vary.",
		},
		"no effect": {
			presets: wal + ", sync: batched", rest: "--storage memory",
			caveats: "Skipped disk-delay=2ms sync=batched: no effect without storage=wal.",
		},
		"chain of needs": {
			presets: "storage: wal, raft-loop: serial, append-count: 64", rest: "--storage memory",
			caveats: "Skipped append-count=64 raft-loop=serial: no effect without storage=wal.",
		},
		"missing nodes": {presets: "link-delay@4: 1ms", caveats: "Skipped link-delay@4=1ms: no effect with nodes=3."},
		"external cluster": {
			presets: "topology: simulated, keys: 7, link-delay@3: 1ms", rest: "--endpoints 127.0.0.1:1", flags: "--keys 7",
			caveats: "Skipped link-delay@3=1ms: no effect without raftkv nodes that raftbench starts.",
		},
		"other store": {
			presets: "batching: none", rest: "--target store",
			caveats: "Skipped batching=none: no effect without target=raftkv.",
		},
		"unsupported by a store": {
			presets: "op: scan", rest: "--target store", flags: "--op scan", problem: "does not support",
		},
		"flag without effect": {presets: "linger: 2ms", rest: "--linger 3ms", problem: "linger=3ms has no effect"},
	} {
		t.Run(name, func(t *testing.T) {
			args := []string{tt.rest}
			for settings := range strings.SplitSeq(tt.presets, "|") {
				args = append(args, "--preset", presetFile(t, "{"+settings+"}"))
			}
			got, presets := meaningOf(t, strings.Join(args, " "))
			want, _ := meaningOf(t, tt.rest+" "+tt.flags)
			assert.Equal(t, want, got)
			if tt.problem != "" {
				assert.Contains(t, got.problem, tt.problem)
				return
			}
			require.Empty(t, got.problem)
			assert.Equal(t, tt.caveats, presets[0].Caveats())
		})
	}
}

func TestPresetThatMakesAVariantInfeasibleIsKept(t *testing.T) {
	got, _ := meaningOf(t, "--batching greedy,linger --tick 10ms --preset "+presetFile(t, "linger: 500ms"))
	require.Empty(t, got.problem)
	assert.Len(t, got.run.MeasuredVariants(), 1)
}

func TestPresetErrors(t *testing.T) {
	for source, want := range map[string]string{
		"# nothing":                 "the preset is empty",
		"--keys 5":                  `line 1: expected lines of the form "SETTING: VALUE"`,
		"keys: 5\n---\nkeys: 6":     "found a second YAML document",
		"keys: 5\nkeys: 6":          `line 2: "keys" is already in line 1`,
		"keys: 5\nlingr: 1ms":       `line 2: unknown setting "lingr" (did you mean linger?)`,
		"duration: 3s":              `line 1: "duration" describes the measurement`,
		"keys: many":                `line 1: keys="many" is not an integer`,
		"keys:":                     "line 1: keys must have a single value",
		"keys: {a: 1}":              "line 1: keys must have a single value",
		"keys: [5, 6]":              "line 1: keys must have a single value; to compare several, use --vary keys=5,6",
		"chunk-size@2: 1":           "line 1: chunk-size@2=1 ",
		"storage@2: wal":            "line 1: storage@2 cannot name nodes",
		"options: {a: 1}":           "line 1: options must be a list",
		"real-target: ours":         "line 1: real-target must have the form",
		"real-target: {program: a}": "line 1: real-target must have the form",
		"slower: [a]":               "line 1: slower must be a sentence",
		"real-target: {path: a}":    `line 1: real-target has the unknown key "path"`,
		"recovery: [a]":             "line 1: recovery must be a sentence",
		"recovery: a\nrecovery: b":  `line 2: "recovery" is already in line 1`,
		"fixed: {keys: 5}":          `line 1: "fixed" belongs in an experiment`,
	} {
		file := presetFile(t, source)
		code, _, stderr := raftbench(t.Context(), "run", "--preset", file)
		assert.Equal(t, exitUsage, code, source)
		assert.Contains(t, stderr, file+": "+want)
	}
}

func TestErrorsInTheOptionsOfAPreset(t *testing.T) {
	for entry, want := range map[string]string{
		"append-count":                                          "an option must be a mapping",
		"{name: A, setings: [linger]}":                          `an option has no key "setings" (did you mean settings?)`,
		"{name: A, settings: linger}":                           "the settings of an option must be a list",
		"{name: A}":                                             "an option needs the list of the settings",
		"{settings: [linger]}":                                  `an option needs either "name", or "in"`,
		"{name: A, settings: [lingr]}":                          `unknown setting "lingr" (did you mean linger?)`,
		"{name: A, settings: [linger@2]}":                       "an option stands for a setting on all nodes",
		"{name: A, settings: [batch-size], unit: ms}":           `unit "ms" of A does not fit batch-size`,
		"{name: A, settings: [batch-size, batch-count]}":        "A cannot stand for both batch-size and batch-count",
		"{name: A, settings: [batch-count], min: 3, max: 2}":    "min=3 must be between 0 and max=2",
		"{name: A, settings: [batch-count], max: .inf}":         "min=0 and max=+Inf must be finite and not negative",
		"{name: A, settings: [batch-count], min: -1}":           "min=-1 and max=0 must be finite and not negative",
		"{name: A, settings: [tick, election-ticks], unit: ms}": "A cannot stand for both tick and election-ticks",
		"{name: A, settings: [batch-size], unit: x, max: 2}":    `min and max have no effect with unit "x"`,
		"{name: A, settings: [linger], unit: ms, min-ticks: 5}": "min-ticks has no effect",
		"{name: A, settings: [linger], unit: ms, binary: true}": `binary has no effect with unit "ms"`,
		"{in: A, settings: [linger], unit: ms}":                 `unit, min and max have no effect with "in"`,
		"{name: A, settings: [lanes], values: {on: x}}":         `A="on" stands for lanes="x", which must be shared or split`,
		"{name: A, settings: [linger], values: {on: 1ms}}":      "A cannot have values, because linger has no list of them",
		"{in: A, settings: [lanes], values: {on: split}}":       `an option with values needs a "name"`,
		"{name: A, settings: [linger], needs: batching=x}":      `needs "batching=x" must have the form SETTING=VALUE`,
	} {
		_, err := experiment.LoadPreset(presetFile(t, "keys: 5\noptions:\n  - "+entry), withLibraries())
		assert.ErrorContains(t, err, "line 3: "+want, entry)
	}
}

func TestCommandsKnowPresets(t *testing.T) {
	good := presetFile(t, "keys: 5")
	for args, want := range map[string]string{
		"list":                              "\n  three-zones ",
		"show three-zones":                  "\nlink-delay: 500us\n",
		"show " + good:                      "keys: 5",
		"show " + presetFile(t, "keys: no"): `line 1: keys="no"`,
		"show three-zone":                   "(did you mean three-zones?)",
		"overview --preset three-zone":      "(did you mean three-zones?)",
		"cluster --preset a,b":              "--preset takes no list",
		"run three-zones":                   "apply it with --preset three-zones",
		"run " + good:                       "is a preset, not an experiment",
		"__complete run --preset t":         "three-zones\n",
	} {
		_, stdout, stderr := raftbench(t.Context(), strings.Fields(args)...)
		assert.Contains(t, stdout+stderr, want, args)
	}
}

func TestClusterAppliesPresets(t *testing.T) {
	targets := withLibraries()
	preset, err := experiment.LoadPreset(presetFile(t, "{storage: wal, sync: never, sync@2: never, keys: 5, "+
		"chunk-size: auto, link-delay: 1ms, link-delay@3: 9ms, link-delay@4: 9ms}"), targets)
	require.NoError(t, err)
	cmd := newClusterCommand(targets)
	require.NoError(t, cmd.ParseFlags([]string{"--storage", "memory"}))

	cfg := cluster.Config{Nodes: 3, Node: node.DefaultConfig(), PerNode: map[string]string{}}
	presets, err := applyClusterPresets(&cfg, []request.Preset{preset}, cmd.Flags())
	require.NoError(t, err)
	assert.Equal(t, node.DefaultConfig(), cfg.Node)
	assert.Equal(t, cluster.Hardware{LinkDelay: time.Millisecond}, cfg.Hardware)
	assert.Equal(t, map[string]string{"link-delay@3": "9ms"}, cfg.PerNode)
	assert.Equal(t, `Skipped keys=5: no effect outside "run" and "overview". `+
		"Skipped link-delay@4=9ms: no effect with nodes=3. "+
		"Skipped sync=never sync@2=never: no effect without storage=wal.", presets[0].Caveats())
}

func TestEveryFormatNamesPresets(t *testing.T) {
	testutil.SkipIfShort(t)
	file := presetFile(t, "# Our hosts.\n{topology: simulated, cores: 0, keys: 5, sync: never}")
	const want = "Our hosts. Skipped sync=never: no effect without storage=wal."
	for _, clients := range []string{"1", "1,2"} { // a plain load has its own layout
		dir := newRunPath(t)
		code, _, stderr := raftbench(t.Context(), "run", "--preset", "three-zones", "--preset", file, "-c", clients,
			"-d", "100ms", "--warmup", "10ms", "--repetitions", "1", "--out", dir)
		require.Equal(t, exitDone, code, stderr)
		for format := range reportWriters {
			_, stdout, stderr := raftbench(t.Context(), "report", dir, "--format", format)
			assert.Contains(t, unwrap(strings.ReplaceAll(stdout+stderr, "`", "")), want, format)
		}
		benchmarks, err := os.ReadFile(filepath.Join(dir, rundir.ResultsFile))
		require.NoError(t, err)
		assert.Contains(t, string(benchmarks), want)

		reports, _, err := loadReports(dir)
		require.NoError(t, err)
		assert.Contains(t, reports[0].Run.Request.String(), " --preset three-zones --preset "+file+" --clients ")
	}
}

func TestConditionsWithAPreset(t *testing.T) {
	const description = "three-zones: Nodes and clients in three zones of a region, with a round trip of 1 ms"
	for args, want := range map[string]struct{ title, delay string }{
		"--clients 3":          {title: description},
		"--link-delay 2ms":     {title: "three-zones, except for link-delay", delay: "link-delay=2ms"},
		"--link-delay 1ms,2ms": {title: "three-zones, except for link-delay"},
		"--set link-delay@3=2ms": {
			title: "three-zones, except for link-delay", delay: "link-delay@3=2ms",
		},
		"--preset " + experimentFile(t, "link-delay: 2ms\n"): {title: "three-zones, except for link-delay"},
	} {
		m, presets := meaningOf(t, "--preset three-zones "+args)
		require.Empty(t, m.problem)
		m.run.Presets = presets
		lines := (&report.Report{Run: m.run}).Conditions().Lines()
		assert.Equal(t, "Preset "+want.title, lines[0], args)

		settings := lines[len(presets)]
		assert.Contains(t, settings, "nodes=3")
		assert.Equal(t, want.delay, regexp.MustCompile(`(link-delay|client-delay|nic-).*?=\S+`).FindString(settings), args)
	}
}
