package raftbench

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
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

// The puts keep every disk busy. A get waits for half a ReadIndex round on average, and then for its own.
// A round takes one to three fsyncs, depending on how those of the nodes overlap.
func TestGetsWaitForFsyncsWithEtcdPreset(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksConclusions)
	const (
		fsync  = float64(100 * time.Millisecond)
		getP50 = "get-" + results.MetricP50
		load   = "--preset etcd --disk-delay 100ms --op mixed --read-ratio 0.67 --keys 1 --rate 60 --warmup 1s -d 5s"
	)
	fsyncs := simulateMetric(t, getP50, load) / fsync
	assert.Greater(t, fsyncs, 1.0)
	assert.Less(t, fsyncs, 2*3.0)
	assert.Less(t, simulateMetric(t, getP50, load+" --raft-loop async")/fsync, 0.1)
}

// An append waits for an fsync of each one before it, so a write takes one more than there are appends in flight.
func TestAppendsQueueAtFollowersWithRatisPreset(t *testing.T) {
	const (
		load = "--preset ratis --link-delay 2ms --disk-delay 100ms -c 64 --keys 10 --warmup 3s -d 4s"
		two  = " --set raft.grpc.server.leader.outstanding.appends.max=2"
	)
	deep := simulateMetric(t, results.MetricThroughput, load)
	shallow := simulateMetric(t, results.MetricThroughput, load+two)
	assert.InEpsilon(t, 9.0/3, shallow/deep, 0.25)
}

func TestEachPutTakesAnFsyncWithOpenRaftPreset(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksConclusions)
	const load = "--preset openraft-0.9 --link-delay 20ms --disk-delay 10ms -c 256 --keys 10 --warmup 3s -d 3s"
	assert.InEpsilon(t, 1/0.010, simulateMetric(t, results.MetricThroughput, load), 0.05)
}

// With batch-count=1 in a preset, a comparison would call all batching strategies equivalent.
func TestBatchingFlagTakesEffectWithLibraryPresets(t *testing.T) {
	testutil.SkipIfRace(t, onlyChecksConclusions)
	const load = " --batching linger --linger 50ms --link-delay 1ms --disk-delay 1ms -c 2 --warmup 100ms -d 500ms"
	for _, preset := range []string{"etcd", "etcd-raft", "hashicorp-raft", "openraft-0.9"} {
		p50 := simulateMetric(t, results.MetricP50, "--preset "+preset+load)
		assert.Greater(t, p50, float64(50*time.Millisecond), preset)
	}
}

// Two appends of 64 entries are in flight for a round trip and an fsync, whatever their size.
func TestHashicorpPresetCountsEntries(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksConclusions)
	const load = "--preset hashicorp-raft --link-delay 50ms --disk-delay 1ms -c 384 --keys 10 --warmup 1s -d 1s"
	for _, size := range []string{"32", "2KiB"} {
		assert.InEpsilon(t, 2*64/0.101, simulateMetric(t, results.MetricThroughput, load+" --value-size "+size), 0.05, size)
	}
}

// A snapshot takes 1.5 s, and 30 kB of log last for 0.5 s.
func TestSnapshotsNeverEndWithHashicorpPreset(t *testing.T) {
	testutil.SkipIfShort(t)
	const load = "run --topology simulated --cores 0 --seed 1 --preset hashicorp-raft --link-bandwidth 200kB/s " +
		"--value-size 10kB --keys 30 --rate 5 --log-retention 30kB --warmup 100ms -d 4s"
	for flags, isEndless := range map[string]bool{"": true, "--log-compaction deferred": false} {
		args := append(strings.Fields(load+" "+flags), "--events", "reconnect at 100ms", "--out", newRunPath(t))
		code, stdout, stderr := raftbench(t.Context(), args...)
		assert.Equal(t, isEndless, code != 0, stderr)
		assert.Equal(t, isEndless, strings.Contains(unwrap(stdout), "snapshots in a row"), stdout)
	}
}

// The preset sets chunk-size for its snapshots alone, so the reason for skipping it must mention them.
func TestOpenRaftPresetSaysWhenItsChunkSizeApplies(t *testing.T) {
	_, _, err := expandWith(t, "", "--topology simulated --preset openraft-0.9 --chunk-size 1MiB")
	assert.ErrorContains(t, err, "an event that may need a snapshot")
}

func TestLibraryPresetsAcceptOtherFlags(t *testing.T) {
	for _, preset := range []string{"etcd", "etcd-raft", "hashicorp-raft", "openraft-0.9", "ratis"} {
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
		"etcd --value-size 1536KiB --op get":             "raise --max-request-bytes",
		"etcd --large-value-size 2MiB":                   "a put with large-value-size=2MiB",
		"ratis --value-size 5MB":                         "raise raft.server.log.appender.buffer.byte-limit",
		"etcd-raft --value-size 5MB --chunking fragment": "exceeds max-request-size=4095KiB; raise that limit",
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
		"ratis --append-count 64":               "--set raft-loop@1=blocking",
		"etcd --linger 5ms":                     "--set batching=linger",
		"openraft-0.9 --inflight-read-rounds 4": "--set peer-transport=stream",
	} {
		flags = "--topology simulated --preset " + flags
		_, _, err := expandWith(t, "", flags)
		require.ErrorContains(t, err, ", so add "+want)
		_, _, err = expandWith(t, "", flags+" "+want)
		assert.NoError(t, err, flags)
	}
}

// 160 entries of 32 KiB are within max_payload_entries, but above gRPC's default limit.
func TestOversizedAppendFailsWithOpenRaftPreset(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, onlyChecksConclusions)
	args := strings.Fields("run --topology simulated --cores 0 --preset openraft-0.9 --link-delay 1ms " +
		"--value-size 32KiB --keys 160 --rate 20 --warmup 100ms -d 1s --out " + newRunPath(t))
	code, stdout, stderr := raftbench(t.Context(), append(args, "--events", "join at 100ms")...)
	assert.NotZero(t, code)
	assert.Contains(t, unwrap(stdout+stderr), "the appends to node 4 exceed max-message-size=4MiB")
}

func TestAsyncStorageWritesChoosesTheRaftLoop(t *testing.T) {
	const preset = "--topology simulated --preset etcd-raft "
	_, m, err := expandWith(t, "", preset+"--vary AsyncStorageWrites=false,true")
	require.NoError(t, err)
	for i, want := range []string{"blocking", "async"} {
		assert.Equal(t, want, m.Variants[i].Spec().Node.RaftLoop)
	}
	assert.Equal(t, "AsyncStorageWrites=true", m.Variants[1].Name)

	_, _, err = expandWith(t, "", preset+"--set AsyncStorageWrites=serial")
	assert.ErrorContains(t, err, `AsyncStorageWrites="serial" must be false or true`)
}

// These are the rules of docs/tuning.md for appends that are not split.
func TestEtcdRaftPresetHasSafeLimits(t *testing.T) {
	_, m, err := expandWith(t, "", "--topology simulated --preset etcd-raft")
	require.NoError(t, err)
	cfg := m.Variants[0].Spec().Node
	assert.LessOrEqual(t, cfg.AppendSize, cfg.MaxMessageSize/2)
	assert.LessOrEqual(t, cfg.MaxRequestSize, cfg.MaxMessageSize-1024)
}

func TestBuiltInPresetsHaveNoCaveatsOfTheirOwn(t *testing.T) {
	for _, name := range experiment.PresetNames() {
		req := parseRequest(t, "--topology", "simulated", "--preset", name)
		assert.Empty(t, expandRequest(t, req).Presets()[0].Caveats(), name)
	}
}

// recoveryCaveatOf returns the caveat of a run with some flags and events, or the zero value.
func recoveryCaveatOf(t *testing.T, flags, events string) results.RecoveryCaveat {
	t.Helper()
	args := strings.Fields(flags)
	if events != "" {
		args = append(args, "--events", events)
	}
	e, m, err := resolve.Request(parseRequest(t, args...), experiment.NewRegistry())
	require.NoError(t, err)
	caveat, _ := study.NewRun(e, m).RecoveryCaveat()
	return caveat
}

func TestRunWithEventsSaysHowTheLibraryRecovers(t *testing.T) {
	for preset, want := range map[string]string{
		"etcd": "whole database file", "hashicorp-raft": "backs off", "openraft-0.9": "lease",
		"etcd-raft": "your application", "ratis": "elections are not imitated",
	} {
		flags := "--topology simulated --preset " + preset
		assert.Zero(t, recoveryCaveatOf(t, flags, ""))
		caveat := recoveryCaveatOf(t, flags, "join at 100ms")
		assert.Contains(t, caveat.Text, "Catch-up and downtime are raftkv's")
		assert.Contains(t, caveat.String(), want)
	}
	conditions := "--topology simulated --preset " + presetFile(t, "link-delay: 1ms")
	assert.Zero(t, recoveryCaveatOf(t, conditions, "kill leader at 1s"), "it imitates no software")
}

func TestCommandForTheRealTarget(t *testing.T) {
	const (
		events  = "--events 'kill leader at 1s'"
		program = "bin/raftbench-stores run "
	)
	zones := presetFile(t, "link-delay: 1ms")
	for name, tt := range map[string]struct{ flags, command, remark string }{
		"load and hardware": {
			flags: "--preset hashicorp-raft --topology simulated --rate 300 --set disk-delay@3=5ms -d 8s",
			command: program + "--storage wal --topology simulated --rate 300 --set disk-delay@3=5ms " + events +
				" --target hashicorp --duration 8s",
			remark: `itself, run "make build-stores" and then:`,
		},
		"real time": {
			flags:   "--preset etcd-raft --storage memory",
			command: program + "--storage memory " + events + " --target etcd-raft --topology in-process",
		},
		"options and settings of raftkv": {
			flags:   "--preset hashicorp-raft --topology simulated --vary MaxAppendEntries=8,64 --lanes shared",
			command: program + "--storage wal --topology simulated " + events + " --target hashicorp",
			remark:  "with its defaults in place of MaxAppendEntries=8,64 and lanes=shared",
		},
		"explanation under another preset": {
			flags:   "--preset etcd-raft --preset " + zones + " --explain",
			command: program + "--preset " + zones + " --storage wal " + events + " --target etcd-raft --explain",
		},
		"unsupported": {
			flags:  "--preset etcd-raft --topology simulated --op scan",
			remark: "runs as target=etcd-raft, which does not support op=scan.",
		},
	} {
		t.Run(name, func(t *testing.T) {
			caveat := recoveryCaveatOf(t, tt.flags, "kill leader at 1s")
			assert.Equal(t, tt.command, caveat.Command)
			assert.Contains(t, caveat.String(), tt.remark)
		})
	}
}
