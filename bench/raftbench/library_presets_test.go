package raftbench

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/results"
	"raftlab/internal/testutil"
)

// simulateMetric runs one load in virtual time, and returns one of its metrics.
func simulateMetric(t *testing.T, metric, flags string) float64 {
	t.Helper()
	args := strings.Fields("run --topology simulated --cores 0 --seed 1 --format json " + flags)
	code, stdout, stderr := raftbench(t.Context(), append(args, "--out", filepath.Join(t.TempDir(), "run"))...)
	require.Zero(t, code, stderr)
	var summary answer.Summary
	require.NoError(t, json.Unmarshal([]byte(stdout), &summary))
	require.Len(t, summary.Variants, 1)
	require.Contains(t, summary.Variants[0].Metrics, metric)
	return summary.Variants[0].Metrics[metric].Center
}

// In these loads, raftkv with the same limits would be up to five times as fast.
func TestPresetsRunTheirLibraries(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksConclusions)
	const load = " --keys 10 --disk-delay 10ms --link-delay 500us -c 256 -d 500ms --warmup 200ms"
	const fsync = 0.010
	cases := map[string]float64{
		"etcd-raft --value-size 1KiB --set MaxSizePerMsg=16KiB": 15 / fsync, // MaxCommittedSizePerReady follows it
		"etcd-raft --value-size 64KiB":                          15 / fsync,
		"hashicorp-raft --set MaxAppendEntries=8":               8 / fsync,
	}
	for flags, want := range cases {
		assert.InEpsilon(t, want, simulateMetric(t, results.MetricThroughput, "--preset "+flags+load), 0.15, flags)

		m := expandRequest(t, parseRequest(t, strings.Fields("--preset "+flags+load)...))
		require.True(t, m.Variants[0].Hosted && m.Variants[0].IsSimulated(), flags)
		lowest := arithmetic.Of(m.Variants[0].Spec()).Ceilings[0]
		assert.InEpsilon(t, want, lowest.OpsPerS, 0.01, flags)
		assert.Contains(t, []string{"MaxCommittedSizePerReady", "MaxAppendEntries"}, lowest.Setting, flags)
	}
}

// No ceiling of a library has the name of a limit that only raftkv has.
func TestArithmeticNamesOnlyTheOptionsOfALibrary(t *testing.T) {
	for flags, want := range map[string]string{
		"hashicorp-raft":                          "MaxAppendEntries MaxRPCsInFlight",
		"hashicorp-raft --set transport=grpc":     "MaxAppendEntries",
		"etcd-raft":                               "MaxCommittedSizePerReady MaxInflightMsgs",
		"etcd-raft --set AsyncStorageWrites=true": "MaxInflightMsgs",
		"etcd-raft --inflight-bytes 2MiB":         "MaxCommittedSizePerReady MaxInflightBytes MaxInflightMsgs",
		"etcd-raft --grpc-window 1MiB":            "MaxCommittedSizePerReady MaxInflightMsgs grpc-window",
	} {
		m := expandRequest(t, parseRequest(t, strings.Fields("--link-delay 5ms --tcp-buffer 0 --rate 9 --preset "+flags)...))
		var names []string
		for _, c := range arithmetic.Of(m.Variants[0].Spec()).Ceilings {
			names = append(names, c.Setting)
		}
		assert.ElementsMatch(t, strings.Fields(want), names, flags)
	}
}

func TestEveryNameOfAnOptionIsPrintedAsTheLibrarys(t *testing.T) {
	for _, tt := range []struct{ file, flags string }{
		{flags: "--preset etcd-raft --vary MaxSizePerMsg=4KiB,8KiB"},
		{flags: "--preset etcd --vary max-size-per-msg=4KiB,8KiB"},
		{flags: "--preset etcd-raft --MaxSizePerMsg 4KiB,8KiB"},
		{flags: "--append-size 4KiB,8KiB --target etcd-raft"},
		{file: "vary: {MaxSizePerMsg: [4KiB, 8KiB]}", flags: "--preset etcd-raft"},
		{file: "fixed: {target: etcd-raft}\nvary: {append-size: [8KiB, 4KiB]}\nbaseline: {append-size: 4KiB}"},
	} {
		_, m, err := expandWith(t, tt.file, tt.flags)
		require.NoError(t, err, tt)
		assert.Equal(t, []string{"MaxSizePerMsg"}, m.Axes, tt)
		assert.Equal(t, "MaxSizePerMsg=4KiB", m.Variant(m.Design.Groups[0].Baseline).Name, tt)
		assert.NotContains(t, m.Variants[0].Config, "append-size", tt)
	}
}

// The libraries share the names of some settings with raftkv, but have other defaults and values.
func TestLibrariesDoNotAffectARunOfRaftkv(t *testing.T) {
	for _, flags := range []string{"chunking", "catch-up", "--chunking fragment --chunk-size 1024KiB --tick 50ms"} {
		r := parseRequest(t, strings.Fields(flags)...)
		_, want, err := resolve.Request(r, experiment.NewRegistry())
		require.NoError(t, err)
		got := expandRequest(t, r)
		assert.Equal(t, asJSON(t, want.Variants), asJSON(t, got.Variants), flags)
		assert.Equal(t, want.BuiltIn(), got.BuiltIn(), flags)
	}
}

func TestErrorsOfLibraryPresets(t *testing.T) {
	for flags, want := range map[string]string{
		"hashicorp-raft --append-count 2048":                    "MaxAppendEntries=2048 exceeds the maximum 1024",
		"hashicorp-raft --set MaxAppendEntrys=8":                "did you mean MaxAppendEntries?",
		"hashicorp-raft --max-message-size 1MiB":                "has no effect without transport=grpc",
		"etcd-raft --append-size 1KiB --set MaxSizePerMsg=2KiB": "because both set MaxSizePerMsg",
		"etcd-raft --inflight-bytes 1KiB":                       "MaxInflightBytes=1KiB is below MaxSizePerMsg=1MiB",
		"etcd-raft --set MaxAppendEntries=8":                    "has no effect without target=hashicorp",
		"hashicorp-raft --raft-loop async":                      "applies only to raftkv",

		"etcd-raft --target raftkv,etcd-raft --set MaxInflightMsgs=1 --inflight-messages 64": "both set MaxInflightMsgs of",
	} {
		_, _, err := expandWith(t, "", "--preset "+flags)
		assert.ErrorContains(t, err, want, flags)
	}

	code, _, stderr := raftbench(t.Context(), "cluster", "--preset", "etcd-raft")
	assert.Equal(t, exitUsage, code)
	assert.Contains(t, stderr, "starts only raftkv")

	_, err := experiment.LoadPreset("etcd-raft", experiment.NewRegistry())
	assert.ErrorContains(t, err, `this program has no target "etcd-raft"`)
}

func TestErrorGivesTheFlagsThatMakeRaftkvResembleALibrary(t *testing.T) {
	testutil.SkipIfShort(t)
	for preset, loop := range map[string]string{"hashicorp-raft": "serial", "etcd-raft": "blocking", "etcd": "blocking"} {
		for _, wanted := range []string{"--batching linger", "--batching none", "--chunking paced", "--raft-loop async"} {
			loop := loop
			if preset == "etcd-raft" && strings.HasPrefix(wanted, "--batching") { // its own loop would hide the gain
				loop = "serial"
			}
			flags := nearestFlags(t, "--preset "+preset+" "+wanted)
			_, m, err := expandWith(t, "", flags)
			require.NoError(t, err, flags)
			assert.Contains(t, flags, wanted)
			assert.Contains(t, []string{loop, "async"}, m.Variants[0].Spec().Cluster.Node.RaftLoop, flags)
			assert.Equal(t, wanted != "--raft-loop async", strings.Contains(flags, "--raft-loop "+loop), flags)
		}
	}
}

func TestFileWithAnOptionGetsItsOwnError(t *testing.T) {
	_, _, err := expandWith(t, "fixed: {target: etcd-raft, MaxSizePerMsg: 16KiB, clents: 1}", "")
	assert.ErrorContains(t, err, `unknown setting "clents"`)
}

func TestBuiltInExperimentsFitALibrary(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, hasOneGoroutine)
	for _, flags := range []string{
		"chunk-size --preset etcd-raft", "chunk-size-short --preset hashicorp-raft", "message-limit --preset etcd-raft",
		"catch-up --preset etcd-raft", "mixed-sizes --preset etcd-raft", "chunking --preset etcd-raft",
	} {
		_, m, err := resolve.Request(parseRequest(t, strings.Fields(flags)...), withLibraries())
		if assert.NoError(t, err, flags) {
			assert.True(t, m.Design.Compares(), flags)
		}
	}
}

func TestOptionsOfAPresetAreListedAndAreFlags(t *testing.T) {
	for preset, want := range map[string]string{"hashicorp-raft": "MaxAppendEntries", "etcd": "MaxSizePerMsg"} {
		_, stdout, stderr := raftbench(t.Context(), "show", preset, "--fields")
		assert.Contains(t, stdout, want, stderr)
	}
	_, _, stderr := raftbench(t.Context(), "run", "--preset", "etcd-raft", "--PreVote", "yes please")
	assert.Contains(t, stderr, `PreVote="yes please" is not true or false`)

	m := expandRequest(t, parseRequest(t, "--preset", "etcd-raft", "--topology", "in-process"))
	assert.Equal(t, "1ms", m.Variants[0].Config["disk-delay"], "its fsyncs must not be free")
}

func TestOversizedAppendOfHashicorpHasARemedy(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksConclusions)
	_, stdout, _ := explainLoad(t, strings.Fields("--preset hashicorp-raft --transport grpc --cores 0 --keys 2 -c 1 "+
		"--max-message-size 32KiB --value-size 40KiB -d 200ms --warmup 100ms --link-delay 5ms")...)
	assert.Regexp(t, `works with .*max-message-size=.* stalls on appends above 32KiB`, unwrap(stdout))
}

func TestSavedPresetsStillConfigureRaftkv(t *testing.T) {
	for name, loop := range map[string]string{"hashicorp-raft": "serial", "etcd-raft": "blocking", "etcd": "blocking"} {
		v := expandRequest(t, parseRequest(t, "--preset", savedPreset(name))).Variants[0]
		assert.True(t, v.IsRaftkv(), name)
		assert.Equal(t, loop, v.Spec().Cluster.Node.RaftLoop, name)
	}
}

// hashicorp/raft counts the responses to earlier heartbeats.
func TestGetsThatSkipTheRoundTripAreNotRanked(t *testing.T) {
	for flags, isRanked := range map[string]bool{
		"--op get --link-delay 5ms":              false,
		"--op mixed --link-delay 5ms":            false,
		"--op put --link-delay 5ms":              true,
		"--op get":                               true,
		"--op get --link-delay 5ms --read lease": true,
	} {
		_, m, err := expandWith(t, "", "--topology simulated --target raftkv,hashicorp "+flags)
		require.NoError(t, err, flags)
		assert.Equal(t, isRanked, m.Design.Compares(), flags)
	}
}

// The preset sets chunk-size for its snapshots alone, so the reason for skipping it must mention them.
func TestOpenRaftPresetSaysWhenItsChunkSizeApplies(t *testing.T) {
	_, _, err := expandWith(t, "", "--topology simulated --preset openraft-0.9 --chunk-size 1MiB")
	assert.ErrorContains(t, err, "an event that may need a snapshot")
}

func TestImitationsAcceptOtherFlags(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, hasOneGoroutine)
	for _, preset := range []string{"openraft-0.9", "ratis"} {
		for _, flags := range []string{
			"--batching none,greedy", "--inflight-messages 2,128", "--op get", "--value-size 1MiB -c 2", "--nodes 1",
			"--storage memory", "--raft-loop async,serial", "--max-message-size 64KiB",
			"--chunking fragment --peer-transport unary --chunk-size 3MiB",
		} {
			_, _, err := expandWith(t, "", "--topology simulated --preset "+preset+" "+flags)
			assert.NoError(t, err, "%s %s", preset, flags)
		}
	}
}

func TestLibraryPresetsRejectWhatTheirSoftwareRejects(t *testing.T) {
	for flags, want := range map[string]string{
		"etcd --value-size 29MB":                         "exceeds max-request-size=1536KiB; raise --max-request-bytes, or",
		"etcd --value-size 1536KiB --op get":             "Go client also limits a request to 2 MiB",
		"etcd --large-value-size 2MiB":                   "a put with large-value-size=2MiB",
		"ratis --value-size 5MB":                         "raise raft.server.log.appender.buffer.byte-limit",
		"etcd-raft --value-size 5MB":                     "", // it stalls, as the library does
		"etcd --value-size 1535KiB":                      "",
		"hashicorp-raft --value-size 29MB":               "",
		"etcd --value-size 29MB --max-request-size 32MB": "",
	} {
		_, _, err := expandWith(t, "", "--topology simulated -c 1 --keys 2 --preset "+flags)
		if want == "" {
			assert.NoError(t, err, flags)
		} else {
			assert.ErrorContains(t, err, want, flags)
		}
	}
}

func TestErrorSaysHowToOverrideThePreset(t *testing.T) {
	for flags, want := range map[string]string{
		"ratis --append-count 64":               " --raft-loop@1 blocking",
		"openraft-0.9 --linger 5ms":             " --batching linger",
		"openraft-0.9 --inflight-read-rounds 4": " --peer-transport stream",
	} {
		assert.Equal(t, "--preset "+flags+want, nearestFlags(t, "--preset "+flags))
	}
}

func TestOptionWithValuesChoosesAStrategy(t *testing.T) {
	preset := "--topology simulated --preset " + savedPreset("etcd-raft")
	_, m, err := expandWith(t, "", preset+" --vary AsyncStorageWrites=false,true")
	require.NoError(t, err)
	for i, want := range []string{"blocking", "async"} {
		assert.Equal(t, want, m.Variants[i].Spec().Cluster.Node.RaftLoop)
	}
	assert.Equal(t, "AsyncStorageWrites=true", m.Variants[1].Name)

	_, _, err = expandWith(t, "", preset+" --set AsyncStorageWrites=serial")
	assert.ErrorContains(t, err, `AsyncStorageWrites="serial" must be false or true`)
}

func TestBuiltInPresetsHaveNoCaveatsOfTheirOwn(t *testing.T) {
	for _, name := range experiment.PresetNames() {
		req := parseRequest(t, "--topology", "simulated", "--preset", name)
		assert.Empty(t, expandRequest(t, req).Presets()[0].Caveats(), name)
	}
}
