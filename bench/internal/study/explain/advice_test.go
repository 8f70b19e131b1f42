package explain_test

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/stores/etcdraft"
	"raftlab/bench/stores/hashicorp"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

// runnerFor returns the load of a command line, which is given as words such as "preset=etcd" and "clients=4". A
// plus sign in a value stands for a space, and "preset=saved/etcd" for a copy of a preset of release 0.10.0.
func runnerFor(t *testing.T, flags string) *study.Runner {
	t.Helper()
	targets := experiment.NewRegistry()
	require.NoError(t, errors.Join(targets.AddSystem(hashicorp.System()), targets.AddSystem(etcdraft.System())))
	req := request.Request{Program: "raftbench", Explain: true}.WithMeasure("repetitions", "4")
	for flag := range strings.FieldsSeq(flags) {
		key, value, _ := strings.Cut(strings.ReplaceAll(flag, "+", " "), "=")
		if key != "preset" {
			req = req.WithSetting(key, value)
			continue
		}
		if name, ok := strings.CutPrefix(value, "saved/"); ok {
			value = "../../experiment/testdata/saved-presets/" + name + ".yaml"
		}
		preset, err := experiment.LoadPreset(value, targets)
		require.NoError(t, err)
		req.Presets = append(req.Presets, preset)
	}
	e, m, err := resolve.Request(req, targets)
	require.NoError(t, err)
	run := study.NewRun(e, m)
	run.Request = e.InOwnNames(req)
	return study.NewRunner(explain.Study{}, run, e, m)
}

func TestAdviceCanBeFollowed(t *testing.T) {
	type gains = map[string]float64
	const stall = "events=stall-disk+leader+at+1ms+for+2ms"
	const higherLimit = "max-message-size=16MiB (MaxRecvMsgSize) append-size=8MiB (MaxSizePerMsg)"
	const longerLogCosts = " The price is that each node keeps a longer log."
	const shortLog = "log-retention=256KiB snapshot-rate=1MB/s "
	longerLog := gains{"log-retention=1MiB": 10, "log-retention=64MiB": 10, "snapshot-rate=4MB/s": 2}
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		system system
		want   string
		rows   []string
		next   string // a part of the next command
	}{
		"an option of a library": {
			system: system{flags: "preset=hashicorp-raft disk-delay=64ms clients=600", gains: gains{"MaxAppendEntries=256": 2}},
			want:   "Raise MaxAppendEntries from 64 to 256. It raises throughput 2.0x.",
			rows:   []string{"settings MaxAppendEntries=256"},
			next:   "--set MaxAppendEntries=256",
		},
		"one option moves two settings": {
			system: system{
				flags:   "preset=saved/hashicorp-raft disk-delay=64ms clients=600",
				reached: "batch_count_reached append_count_reached",
				gains:   gains{"append-count=256 batch-count=256": 2, "raft-loop=async": 3},
			},
			want: "Raise MaxAppendEntries from 64 to 256. It raises throughput 2.0x.",
			rows: []string{"settings MaxAppendEntries=256"},
			next: "--set MaxAppendEntries=256",
		},
		"an option stays in its range": {
			system: system{flags: "preset=hashicorp-raft append-count=512", gains: gains{"MaxAppendEntries=1024": 2}},
			want:   "Raise MaxAppendEntries from 512 to 1024. It raises throughput 2.0x.",
			rows:   []string{"settings MaxAppendEntries=1024"},
			next:   "--set MaxAppendEntries=1024",
		},
		"a flag of the server": {
			system: system{flags: "preset=etcd", gains: gains{"snapshot-catchup-entries=20000": 2}},
			want:   "Raise --snapshot-catchup-entries from 5000 to 20000. It raises throughput 2.0x." + longerLogCosts,
			rows:   []string{"settings --snapshot-catchup-entries=20000"},
		},
		"a slow join": {
			system: system{
				flags: shortLog + "events=join+at+1ms", reached: "snapshots_taken snapshot_rate_reached", gains: longerLog,
			},
			want: "Use snapshot-rate=4MB/s. It lowers catch-up time by 50%.",
			rows: []string{"settings snapshot-rate=4MB/s"},
		},
		"a join with one snapshot after another": {
			system: system{
				flags: shortLog + "events=join+at+1ms", reached: "snapshots_taken snapshots_taken",
				gains: gains{"log-retention=1MiB": 10},
			},
			want: "Use log-retention=1MiB. It lowers catch-up time by 90%." + longerLogCosts,
			rows: []string{"settings log-retention=1MiB"},
		},
		"a follower that reconnects": {
			system: system{
				flags: shortLog + "events=reconnect+at+1ms", reached: "snapshots_taken", gains: gains{"log-retention=1MiB": 10},
			},
			want: "Use log-retention=1MiB. It lowers catch-up time by 90%." + longerLogCosts,
			rows: []string{"settings log-retention=1MiB"},
		},
		"hardware instead of a design": {
			system: system{
				flags: "preset=saved/etcd disk-delay=20ms",
				gains: gains{"batching=adaptive": 3, "codec=zero-copy": 1.5, "disk-delay=10ms": 2, "clients=128": 2},
			},
			want: "No option was shown to help, but hardware with disk-delay=10ms raises throughput 2.0x.",
			rows: []string{"design batching=adaptive", "hardware disk-delay=10ms"},
		},
		"a disk with a tail": {
			system: system{
				flags: "preset=saved/etcd disk-delay=4ms disk-delay-p99=12ms",
				gains: gains{"disk-delay=2ms": 2, "disk-delay-p99=6ms": 1.5},
			},
			want: "No option was shown to help, but hardware with disk-delay=2ms disk-delay-p99=6ms raises throughput 3.0x.",
			rows: []string{"hardware disk-delay=2ms disk-delay-p99=6ms"},
		},
		"the load instead of a design": {
			system: system{
				flags: "preset=saved/etcd op=get", reached: "inflight_read_rounds_reached",
				gains: gains{"inflight-read-rounds=4": 2, "clients=128": 2},
			},
			want: "No option was shown to help, but a load with clients=128 raises throughput 2.0x.",
			rows: []string{"design inflight-read-rounds=4", "load clients=128"},
		},

		"the kernel": {
			system: system{
				flags: "preset=etcd link-delay=9ms", reached: "tcp_buffer_reached", gains: gains{"tcp-buffer=16MiB": 2},
			},
			want: "Raise tcp_wmem/tcp_rmem from 4194304 to 16777216. It raises throughput 2.0x.",
			rows: []string{"settings tcp_wmem/tcp_rmem=16777216"},
		},
		"a dynamic window": {
			system: system{flags: "preset=etcd-raft", reached: "grpc_window_reached", gains: gains{"grpc-window=32MiB": 4}},
			want:   "Use grpc-window=32MiB (StaticStreamWindowSize and StaticConnWindowSize). It raises throughput 4.0x.",
			rows:   []string{"settings grpc-window=32MiB (StaticStreamWindowSize and StaticConnWindowSize)"},
			next:   "--grpc-window 32MiB",
		},
		"a static window is undone": {
			system: system{flags: "preset=etcd-raft grpc-window=64KiB", gains: gains{"grpc-window=0": 4}},
			want: "Use grpc-window=0 (remove both StaticStreamWindowSize and StaticConnWindowSize). " +
				"It raises throughput 4.0x.",
			rows: []string{"settings grpc-window=0 (remove both StaticStreamWindowSize and StaticConnWindowSize)"},
		},

		"an option that is no number": {
			system: system{flags: "preset=etcd-raft", gains: gains{"PreVote=true": 2}},
			want:   "Set PreVote to true. It raises throughput 2.0x.",
			rows:   []string{"settings PreVote=true"},
			next:   "--set PreVote=true",
		},
		"a design comes before better hardware": {
			system: system{
				flags: "preset=etcd-raft", gains: gains{"AsyncStorageWrites=true": 1.8, "disk-delay=500µs": 2, "clients=128": 2},
			},
			want: "No option was shown to help, but hardware with disk-delay=500µs raises throughput 2.0x.",
			rows: []string{"design AsyncStorageWrites=true", "hardware disk-delay=500µs"},
		},
		"an option comes before a better change that needs new code": {
			system: system{
				flags: "preset=etcd-raft", gains: gains{"AsyncStorageWrites=true": 4, "MaxCommittedSizePerReady=64MiB": 1.4},
			},
			want: "Set MaxCommittedSizePerReady to 64MiB. It raises throughput by 40%.",
			rows: []string{"settings MaxCommittedSizePerReady=64MiB", "design AsyncStorageWrites=true"},
		},

		"an option whose default depends on another": {
			system: system{flags: "preset=etcd-raft", gains: gains{"MaxCommittedSizePerReady=64MiB": 2}},
			want:   "Set MaxCommittedSizePerReady to 64MiB. It raises throughput 2.0x.",
			rows:   []string{"settings MaxCommittedSizePerReady=64MiB"},
		},

		"a flag is undone to the value of the preset": {
			system: system{flags: "preset=hashicorp-raft inflight-messages=128", gains: gains{"MaxRPCsInFlight=2": 4}},
			want:   "Lower MaxRPCsInFlight from 128 to 2. It raises throughput 4.0x.",
			rows:   []string{"settings MaxRPCsInFlight=2"},
		},
		"a flag is undone although it is no option": {
			system: system{flags: "preset=etcd MaxInflightMsgs=2", gains: gains{"MaxInflightMsgs=512": 2}},
			want:   "Raise MaxInflightMsgs from 2 to 512. It raises throughput 2.0x.",
			rows:   []string{"settings MaxInflightMsgs=512"},
		},

		"a flag for some nodes is undone": {
			system: system{flags: "inflight-messages@1=3", gains: gains{"inflight-messages@1=256": 2}},
			want:   "Use inflight-messages@1=256 (MaxInflightMsgs). It raises throughput 2.0x.",
			rows:   []string{"settings inflight-messages@1=256 (MaxInflightMsgs)"},
		},

		"flags that help only if both are undone": {
			system: system{
				flags: "storage=wal raft-loop=serial batching=none lanes=shared packing=entry append-count=1",
				gains: gains{"batching=greedy packing=packed": 4},
			},
			want: "Use batching=greedy packing=packed. It raises throughput 4.0x.",
			rows: []string{"settings batching=greedy packing=packed"},
		},
		"a flag is undone only as far as it helps": {
			system: system{
				flags: "preset=hashicorp-raft TrailingLogs=10",
				gains: gains{"TrailingLogs=40": 1.5, "TrailingLogs=160": 2, "TrailingLogs=10240": 2.1},
			},
			want: "Raise TrailingLogs from 10 to 160. It raises throughput 2.0x." + longerLogCosts,
			rows: []string{"settings TrailingLogs=160"},
		},
		"an append of a library that does not fit": {
			system: system{flags: "preset=etcd-raft MaxSizePerMsg=4MiB", remedies: "MaxSizePerMsg=1MiB"},
			want: "The load fails as it is, but works with MaxSizePerMsg=1MiB. " +
				"The baseline stalls on appends above 4MiB, which MaxSizePerMsg=2MiB avoids.",
			rows: []string{"settings MaxSizePerMsg=1MiB"},
		},

		"the smallest step that makes the load work": {
			system: system{
				flags: "log-retention=32KiB", remedies: "log-retention=128KiB log-retention=64MiB",
			},
			want: "The load fails as it is, but works with log-retention=128KiB. " +
				"The baseline stalls on appends above 4MiB, which append-size=2MiB avoids." + longerLogCosts,
			rows: []string{"settings log-retention=128KiB"},
		},
		"no step that needs a second setting": {
			system: system{
				flags: "chunking=none max-message-size=32KiB append-size=128KiB",
				gains: gains{"max-message-size=128KiB": 2, "max-message-size=512KiB": 2, "max-message-size=4MiB": 2},
			},
			want: "Use max-message-size=512KiB (MaxRecvMsgSize). It raises throughput 2.0x.",
			rows: []string{"settings max-message-size=512KiB (MaxRecvMsgSize)"},
		},
		"a wait is shortened in steps": {
			system: system{flags: "batching=linger linger=64ms", gains: gains{"linger=4ms": 2, "linger=1ms": 2}},
			want:   "Use linger=4ms. It raises throughput 2.0x.",
			rows:   []string{"settings linger=4ms"},
		},
		"no smaller step that gives up the gain in the tail": {
			system: system{
				flags: "batching=linger linger=64ms",
				gains: gains{"linger=4ms": 2, "linger=1ms": 2}, tailGains: gains{"linger=1ms": 3},
			},
			want: "Use linger=1ms. It raises throughput 2.0x.",
			rows: []string{"settings linger=1ms"},
		},
		"a small gain does not ride along": {
			system: system{
				flags: "batching=none lanes=shared packing=entry",
				gains: gains{"batching=greedy": 2, "lanes=split": 1.04, "packing=packed": 1.08},
			},
			want: "Use batching=greedy. It raises throughput 2.0x.",
			rows: []string{"settings batching=greedy"},
		},
		"a part of a combination takes its smallest step": {
			system: system{
				flags: "batching=none lanes=shared inflight-messages=1",
				gains: gains{
					"batching=greedy inflight-messages=4": 2, "batching=greedy inflight-messages=256": 2, "lanes=split": 1.02,
				},
			},
			want: "Use batching=greedy inflight-messages=4 (MaxInflightMsgs). It raises throughput 2.0x.",
			rows: []string{"settings batching=greedy inflight-messages=4 (MaxInflightMsgs)"},
		},
		"values that do not fit": {
			system: system{flags: "chunking=none value-size=5MiB", remedies: "chunking=fragment max-message-size=16MiB"},
			want: "The load fails as it is, but works with chunking=fragment or " + higherLimit + ". " +
				"The baseline stalls on appends above 4MiB, which append-size=2MiB avoids.",
			rows: []string{"settings chunking=fragment", "settings " + higherLimit},
			next: "--chunking fragment",
		},
		"a request far above its limit": {
			system: system{flags: "preset=saved/etcd value-size=29MB", remedies: "max-request-size=48MiB"},
			want: "The load fails as it is, but works with --max-request-bytes=50331648. " +
				"The baseline stalls on appends above 4MiB.",
			rows: []string{"settings --max-request-bytes=50331648"},
			next: "--set --max-request-bytes=50331648",
		},
		"a value far above two limits": {
			system: system{flags: "preset=saved/etcd-raft value-size=29MB", remedies: "max-message-size=32MiB"},
			want: "The load fails as it is, but works with grpc.MaxRecvMsgSize=33554432 max-request-size=32760KiB. " +
				"The baseline stalls on appends above 4MiB, which append-size=2MiB avoids.",
			rows: []string{"settings grpc.MaxRecvMsgSize=33554432 max-request-size=32760KiB"},
		},
		"only another design handles the load": {
			system: system{flags: "preset=saved/etcd", remedies: "inflight-bytes=16MiB"},
			want: "The load fails, and no option was shown to help. It works with inflight-bytes=16MiB (design). " +
				"The baseline stalls on appends above 4MiB.",
			rows: []string{"design inflight-bytes=16MiB"},
		},
		"an election under a stalled disk": {
			system: system{
				flags: "preset=etcd " + stall, avoidsElection: "ElectionTick=40", gains: gains{"ElectionTick=40": 0.5},
			},
			want: "No option was shown to be clearly better. Trade-off: --election-timeout=4000 avoids the election, " +
				"but it lowers throughput by 50%, and a real failover takes 3–6 s longer.",
			rows: []string{"timeout --election-timeout=4000"},
		},
		"an election beside an option that helps": {
			system: system{flags: "preset=etcd-raft", avoidsElection: "ElectionTick=40", gains: gains{"PreVote=true": 2}},
			want: "Set PreVote to true. It raises throughput 2.0x. Trade-off: ElectionTick=40 avoids the election, " +
				"but a real failover takes 3–6 s longer.",
			rows: []string{"settings PreVote=true", "timeout ElectionTick=40"},
		},
		"a timeout with a gain": {
			system: system{flags: "preset=etcd " + stall, avoidsElection: "ElectionTick=40", gains: gains{"ElectionTick=40": 2}},
			want: "Raise --election-timeout from 1000 to 4000 ms. It raises throughput 2.0x. " +
				"The price is that a real failover takes 3–6 s longer.",
			rows: []string{"timeout --election-timeout=4000"},
			next: "--set --election-timeout=4000",
		},
		"an election that makes the load fail": {
			system: system{flags: "preset=etcd " + stall, avoidsElection: "ElectionTick=40", remedies: "ElectionTick=40"},
			want: "The load fails as it is, but works with --election-timeout=4000. " +
				"The price is that a real failover takes 3–6 s longer.",
			rows: []string{"timeout --election-timeout=4000"},
			next: "--set --election-timeout=4000",
		},
		"an election that a longer timeout does not avoid": {
			system: system{flags: "preset=etcd " + stall, reached: "elections_won"},
			want: "No option was shown to help. The lab tried other values of --election-timeout. The rule in " +
				"docs/tuning.md is that a leader stays only if the election timeout exceeds the time for which it is silent.",
		},
	}, "an option of a library", "a slow join", "a static window is undone", "values that do not fit") {
		t.Run(name, func(t *testing.T) {
			r, _ := tt.system.explain(t)
			assert.Equal(t, tt.want, r.Conclusions()[0].Statement())
			assert.Equal(t, tt.rows, rowsOf(t, r))
			assert.Contains(t, r.Findings.Next.Line, tt.next)
		})
	}
}

func TestOptionStandsOnlyForItsValues(t *testing.T) {
	roles := map[string]setting.Role{}
	m := runnerFor(t, "preset=saved/etcd-raft").Matrix
	for _, c := range m.Changes(map[string]uint64{results.CounterCommands: 1}) {
		if c.Name() == "raft-loop" {
			roles[c.Fields[0].Value] = c.Role
		}
	}
	assert.Equal(t, map[string]setting.Role{
		"async": setting.RoleTuning, "early-apply": setting.RoleDesign, "serial": setting.RoleDesign,
	}, roles)
}

func TestCompactionIsTriedOnlyAfterSnapshot(t *testing.T) {
	isCompaction := func(c experiment.Change) bool { return c.Name() == "log-compaction" }
	m := runnerFor(t, "preset=saved/hashicorp-raft").Matrix
	for counter, want := range map[string]bool{"log_retention_reached": false, "snapshots_taken": true} {
		assert.Equal(t, want, slices.ContainsFunc(m.Changes(map[string]uint64{counter: 1}), isCompaction), counter)
	}
}

func TestInterruptedRunDoesNotAdoptLongerTimeout(t *testing.T) {
	r, _ := system{
		flags: "preset=etcd", avoidsElection: "ElectionTick=40", gains: map[string]float64{"ElectionTick=40": 2},
	}.explain(t)
	require.Contains(t, r.Findings.Next.Line, "--set --election-timeout=4000")

	r.Run.Trials = slices.DeleteFunc(r.Run.Trials, func(t results.Trial) bool { return t.Repetition > 1 })
	assert.Empty(t, all.NewReport(t.TempDir(), r.Run).Findings.Next.Line)
}

func TestFlagWithUsualValueIsNotUndone(t *testing.T) {
	assert.Empty(t, runnerFor(t, "batching=greedy chunk-size=auto").Matrix.Reversals())
	assert.Empty(t, runnerFor(t, "preset=etcd inflight-messages=512").Matrix.Reversals())
}

// A report could not name such a change.
func TestRunWithoutValuesOfChangeIsInvalid(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, edit := range map[string]func(*results.Run){
		"config": func(r *results.Run) { r.Variants[0].Config = nil },
		"params": func(r *results.Run) { r.Variants[1].Params = nil },
		"axes":   func(r *results.Run) { r.Experiment.Axes = nil },
	} {
		r, _ := system{flags: "preset=saved/etcd", remedies: "inflight-bytes=16MiB"}.explain(t)
		require.NoError(t, r.Run.Validate())
		edit(r.Run)
		assert.ErrorContains(t, r.Run.Validate(), "does not record its changes", name)
	}
}
