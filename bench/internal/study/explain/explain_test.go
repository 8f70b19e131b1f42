package explain_test

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/bench/internal/testsupport/texttest"
	"raftlab/internal/testutil"
)

// system is a fake cluster under a load.
type system struct {
	settings       string             // in YAML
	flags          string             // instead of settings; see runnerFor
	avoidsElection string             // if set, there is an election unless the load has this setting
	reached        string             // a counter for each of its counts, besides that of the writes
	unreached      string             // the counters that are known to be zero
	gains          map[string]float64 // the factor for a variant that has all of some settings
	tailGains      map[string]float64 // the factor by which one setting lowers the p99
	noisy          string             // a setting that doubles the throughput in the screening alone
	erratic        string             // a setting whose gain turns into a loss in one repetition
	remedies       string             // if set, the load stalls unless it has one of these settings
	limit          results.LimitKind  // if set, the load fails for this reason instead
	metric         string             // if set, the user has chosen it; needs flags
	cpuBusy        float64            // if set, the utilization of the leader's CPU, with an operation always in flight
	isOverloaded   bool
}

func (s system) complete(j lab.Job, t *results.Trial) {
	t.Counters = map[string]uint64{results.CounterCommands: 1}
	for counter := range strings.FieldsSeq(s.unreached) {
		t.Counters[counter] = 0
	}
	for counter := range strings.FieldsSeq(s.reached) {
		t.Counters[counter]++
	}
	if j.Variant.Setting("batching") != "linger" {
		t.Counters["linger_reached"] = 0
	}
	if s.avoidsElection != "" && !has(j, s.avoidsElection) {
		t.Counters[results.CounterElections] = 1
	}
	t.Overloaded = s.isOverloaded
	if s.cpuBusy > 0 {
		t.Utilization = results.Utilizations{{Resource: results.Resource{Kind: results.ResourceNodeCPU}, Busy: s.cpuBusy}}
		t.Response = map[string]results.Latency{results.AllOperations: {Count: t.Operations, P50Ns: 1e7}}
	}
	for settings, factor := range s.gains {
		if !slices.ContainsFunc(strings.Fields(settings), func(s string) bool { return !has(j, s) }) {
			t.OpsPerS *= factor
		}
	}
	if has(j, s.erratic) && j.Repetition == 2 {
		t.OpsPerS /= 2 * s.gains[s.erratic]
	}
	if s.tailGains != nil {
		p99 := 1e7 / cmp.Or(s.tailGains[j.Variant.Name], 1)
		t.Response = map[string]results.Latency{results.AllOperations: {Count: t.Operations, P99Ns: int64(p99)}}
	}
	t.OpsPerS += float64(j.Repetition * len(j.Variant.Name) % 3) // an interval needs some noise
	if j.Variant.Spec().Events.SendsAllKeys() {
		t.CatchUpS = 1000 / t.OpsPerS
	}
	if s.remedies == "" {
		return
	}
	if i := slices.IndexFunc(strings.Fields(s.remedies), func(r string) bool { return has(j, r) }); i >= 0 {
		t.OpsPerS *= float64(1 + (i+j.Repetition)%2) // too much noise to rank them
		return
	}
	if s.avoidsElection != "" {
		t.Downgrade(results.OutcomeFailed, "there is no leader")
		return
	}
	t.Downgrade(results.OutcomeFailed, "replication stalls")
	t.Limit = &results.Limit{Kind: cmp.Or(s.limit, results.LimitStalls), Bytes: 4 << 20, AppendSize: 2 << 20}
	t.Counters = nil
}

func has(j lab.Job, setting string) bool {
	key, value, _ := strings.Cut(setting, "=")
	return value != "" && j.Variant.Params[key] == value
}

func (s system) load(t *testing.T) *study.Runner {
	t.Helper()
	if s.flags != "" {
		load := runnerFor(t, s.flags)
		if s.metric != "" {
			load.Experiment.SetMetric(s.metric)
		}
		return load
	}
	load := labtest.NewRunner(t, explain.Study{},
		"measure: {repetitions: 4}\nfixed: {topology: simulated, "+s.settings+"}")
	load.Run.Request = request.Request{Program: "raftbench", Explain: true}.
		WithSetting("batching", "linger").WithSetting("linger", "9ms")
	return load
}

// rowsOf returns the kind and the name of each change in the terminal's table.
func rowsOf(t *testing.T, r *report.Report) []string {
	t.Helper()
	require.Len(t, r.Findings.Tables, 1)
	var rows []string
	for _, row := range r.Findings.Tables[0].Rows[1:] {
		if row.Priority == doc.Essential {
			rows = append(rows, strings.TrimPrefix(row.Group, "changes to the ")+" "+row.Key.Flags())
		}
	}
	return rows
}

// screen carries out a screening in a fake lab, and returns the comparison that follows it.
func screen(t *testing.T, load *study.Runner, l *labtest.Lab) *study.Runner {
	t.Helper()
	comparison, err := explain.Screen(t.Context(), load, func(_ context.Context, round *study.Runner) error {
		l.Run(t, round)
		return nil
	}, func(string) {})
	require.NoError(t, err)
	return comparison
}

// explain returns the report, and the jobs of the screening.
func (s system) explain(t *testing.T) (*report.Report, []lab.Job) {
	t.Helper()
	load := s.load(t)
	screening := &labtest.Lab{Complete: func(j lab.Job, t *results.Trial) {
		if s.complete(j, t); has(j, s.noisy) {
			t.OpsPerS *= 2
		}
	}}
	runner := screen(t, load, screening)

	comparison := &labtest.Lab{Complete: s.complete}
	comparison.Run(t, runner)
	assert.NotEqual(t, screening.Batches[0].Seed, comparison.Batches[0].Seed)
	r := all.NewReport(t.TempDir(), runner.Run)
	texttest.CheckNarrow(t, page.Digest(r))
	return r, screening.Jobs()
}

func TestConclusions(t *testing.T) {
	type gains = map[string]float64
	const links = "link-delay: 2ms, link-bandwidth: 2MB/s, nic-bandwidth: 4MB/s"
	const nothingHelps = `^No setting was shown to help\. The lab tried other values of link-delay, .* and clients\.$`
	for name, tt := range map[string]struct {
		system system
		want   string
		rows   []string
	}{
		"nothing helps": {system: system{settings: links}, want: nothingHelps},
		"noise is no evidence": {
			system: system{settings: links, noisy: "calls=batched"}, want: nothingHelps,
		},
		"only a setting is advised": {
			system: system{settings: "storage: wal, raft-loop: serial", gains: gains{
				"codec=zero-copy": 1.5, "raft-loop=async": 9, "disk-delay=500µs": 2, "clients=128": 2,
			}},
			want: `^Use codec=zero-copy\. It raises throughput by 50%\.$`,
			rows: []string{"settings codec=zero-copy", "design raft-loop=async"},
		},
		"early apply is a design": {
			system: system{settings: "storage: wal", gains: gains{"calls=batched": 1.5, "raft-loop=early-apply": 9}},
			want:   `^Use calls=batched\. It raises throughput by 50%\.$`,
			rows:   []string{"settings calls=batched", "design raft-loop=early-apply"},
		},
		"a lower limit": {
			system: system{reached: "inflight_messages_reached", gains: gains{"inflight-messages=64": 2}},
			want:   `^Use inflight-messages=64 \(MaxInflightMsgs\)\. `,
			rows:   []string{"settings inflight-messages=64 (MaxInflightMsgs)"},
		},
		"two pieces of hardware": {
			system: system{settings: links, gains: gains{"link-bandwidth=4MB/s nic-bandwidth=8MB/s": 2}},
			want:   "^No setting was shown to help, but hardware with nic-bandwidth=8MB/s link-bandwidth=4MB/s raises",
			rows:   []string{"hardware nic-bandwidth=8MB/s link-bandwidth=4MB/s"},
		},
		"two limits beside hardware that helps": {
			system: system{
				settings: links, reached: "tcp_buffer_reached grpc_window_reached batch_count_reached",
				gains: gains{"tcp-buffer=16MiB grpc-window=32MiB": 4, "link-delay=1ms": 2},
			},
			want: `^Use tcp-buffer=16MiB grpc-window=32MiB \(`,
			rows: []string{"settings tcp-buffer=16MiB grpc-window=32MiB (StaticStreamWindowSize and StaticConnWindowSize)"},
		},
		"two limits beside a timeout": {
			system: system{
				settings: links + ", attempt-timeout: 1s",
				reached:  "tcp_buffer_reached grpc_window_reached attempt_timeout_reached",
				gains:    gains{"tcp-buffer=16MiB grpc-window=32MiB": 4, "attempt-timeout=250ms": 0.1},
			},
			want: `^Use tcp-buffer=16MiB grpc-window=32MiB \(`,
			rows: []string{"settings tcp-buffer=16MiB grpc-window=32MiB (StaticStreamWindowSize and StaticConnWindowSize)"},
		},
		"the two halves of pipelining": {
			system: system{
				flags: "preset=openraft-0.9 link-delay=10ms disk-delay=0", reached: "inflight_messages_reached",
				gains: gains{"peer-transport=stream inflight-messages=4": 1.5},
			},
			want: `^No option was shown to help, but a design with .*, which needs new code, raises throughput by 50%\.$`,
			rows: []string{"design peer-transport=stream inflight-messages=4"},
		},
		"a design that the transport has": {
			system: system{flags: "preset=etcd-raft", gains: gains{"merge-appends=true": 2}},
			want:   `a design with merge-appends=true, which you get by importing raftlab's package transport, raises`,
			rows:   []string{"design merge-appends=true"},
		},
		"an import that gains more than an option": {
			system: system{flags: "preset=etcd-raft", gains: gains{"merge-appends=true": 2, "MaxInflightMsgs=64": 1.3}},
			want:   `^Lower MaxInflightMsgs .* A design with merge-appends=true, .* raises throughput 2.0x\.$`,
			rows:   []string{"settings MaxInflightMsgs=64", "design merge-appends=true"},
		},
		"a Boolean setting of raftkv": {
			system: system{flags: "merge-appends=false", gains: gains{"merge-appends=true": 2}},
			want:   `^Use merge-appends=true\. It raises throughput 2.0x\.$`,
			rows:   []string{"settings merge-appends=true"},
		},
		"a design is not hardware, even if it needs some": {
			system: system{flags: fullLinkAndDisk, gains: gains{"link-bandwidth=2200KB/s raft-loop=early-apply": 2}},
			want:   `^No option was shown to help, but a design with`,
			rows:   []string{"design link-bandwidth=2200KB/s raft-loop=early-apply"},
		},
		"no factor for cores": {
			system: system{gains: gains{"cores=4": 2}}, want: `^No setting .* help\. .* The simulated CPU is a limit\.$`,
		},
		"overload": {
			system: system{settings: "rate: 5000", isOverloaded: true, gains: gains{"calls=batched": 2}},
			want:   `^Use calls=batched\. It raises throughput 2.0x\.$`,
			rows:   []string{"settings calls=batched"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			r, _ := tt.system.explain(t)
			require.Len(t, r.Conclusions(), 1)
			assert.Regexp(t, tt.want, r.Conclusions()[0].Statement())
			assert.Equal(t, tt.rows, rowsOf(t, r))
		})
	}
}

func TestInconclusiveGainIsNotDismissed(t *testing.T) {
	testutil.SkipIfShort(t)
	type gains = map[string]float64
	const undecided = `^No setting was shown to help\. The trials with `
	for _, tt := range []struct {
		erratic string
		others  gains
		want    string
	}{
		{erratic: "calls=batched", want: undecided + "calls=batched are inconclusive"},
		{erratic: "link-delay=1ms", want: undecided + "link-delay=1ms are inconclusive"},
		{erratic: "clients=128", want: undecided + "clients=128 are inconclusive"},
		{
			erratic: "calls=batched", others: gains{"calls=batched": 1.49, "link-delay=1ms": 2},
			want: `^No setting .* but hardware with link-delay=1ms .* The trials with calls=batched are inconclusive\.$`,
		},
		{erratic: "clients=128", others: gains{"link-delay=1ms": 2}, want: "^No setting was shown to help, but hardware"},
		{erratic: "link-delay=1ms", others: gains{"calls=batched": 2}, want: `^Use calls=batched\.`},
	} {
		s := system{settings: "link-delay: 2ms", erratic: tt.erratic, gains: gains{tt.erratic: 6}}
		maps.Copy(s.gains, tt.others)
		r, _ := s.explain(t)
		assert.Regexp(t, tt.want, r.Conclusions()[0].Statement())
		if strings.Contains(tt.want, "inconclusive") {
			assert.Equal(t, 12, r.Findings.Repetitions, tt.want)
		}
	}
}

func TestWhatIsTried(t *testing.T) {
	const guarantees = " storage sync read tls nodes tick failure-detector"
	for _, tt := range testutil.FewIfShort(t, []struct {
		system system
		tried  string // names of variants, separated by commas
		left   string // names of settings
	}{
		{
			system: system{settings: "storage: wal, op: mixed, tls: on", reached: "reads lease_reads"},
			tried:  "batching=adaptive, peer-transport=unary, raft-loop=serial, calls=batched, clients=128, cores=4",
			left:   "chunking compression inflight-messages link-delay link-bandwidth election-ticks",
		},
		{system: system{settings: "op: get, rate: 100"}, left: "batching raft-loop clients"},
		{system: system{settings: "batching: none"}, tried: "batching=greedy"},
		{system: system{settings: "batching: linger", reached: "linger_reached"}, tried: "linger=250µs, linger=4ms"},
		{system: system{settings: "value-size: 256KiB"}, tried: "chunking=paced chunk-size=32KiB"},
		{system: system{settings: "value-size: 4MiB"}, tried: "clients=4"},
		{system: system{settings: "value-compressibility: 0.5"}, tried: "compression=zstd"},
		{system: system{reached: "full_write_buffers"}, tried: "grpc-write-buffer=1MiB"},
		{system: system{settings: "compression: gzip"}, tried: "compression=none"},
		{system: system{settings: "link-delay@2+3: 8ms"}, tried: "link-delay@2+3=4ms"},
		{system: system{settings: "link-delay: 8ms, link-loss: 0.02"}, tried: "link-loss=0.01"},
		{ // the lowest values are 1 and 64KiB
			system: system{
				settings: "inflight-messages: 2, grpc-window: 128KiB", reached: "inflight_messages_reached client_window_reached",
			},
			tried: "inflight-messages=1, inflight-messages=8, grpc-window=64KiB, grpc-window=512KiB",
		},
	}) {
		_, jobs := tt.system.explain(t)
		var names []string
		for _, j := range jobs {
			assert.NotContains(t, names, j.Variant.Name, tt.system.settings)
			names = append(names, j.Variant.Name)
			for name := range strings.FieldsSeq(tt.left + guarantees + " keys") {
				assert.Equal(t, jobs[0].Variant.Config[name], j.Variant.Config[name], "%s of %s", name, j.Variant.Name)
			}
		}
		if tt.tried != "" {
			assert.Subset(t, names, strings.Split(tt.tried, ", "), tt.system.settings)
		}
	}
}

func TestNextCommandDropsWhatLosesItsEffect(t *testing.T) {
	r, _ := system{settings: "batching: linger, linger: 9ms", gains: map[string]float64{"batching=greedy": 2}}.explain(t)
	assert.Equal(t, "raftbench run --batching greedy --explain", r.Findings.Next.Line)
}

func TestSummaryHasTheScreening(t *testing.T) {
	r, _ := system{gains: map[string]float64{"cores=4": 2}}.explain(t)
	require.NotNil(t, r.Run.Experiment.Explanation)
	assert.Contains(t, r.Run.Experiment.Explanation.Tried, "batching")
	assert.True(t, r.Run.Experiment.Explanation.IsCPUBound)
}

func TestStalledLoadGetsRemedyWithoutRanking(t *testing.T) {
	r, _ := system{settings: "chunking: none", remedies: "append-size=2MiB chunking=fragment"}.explain(t)
	require.Empty(t, r.Answer.Results[0].With(answer.Use))
	assert.Regexp(t, `^The load fails as it is, but works with append-size=2MiB .*or chunking=fragment\.`,
		r.Conclusions()[0].Text)
	assert.Contains(t, r.Findings.Next.Line, "--append-size 2MiB")
}

func TestCrashEndsTheScreening(t *testing.T) {
	l := &labtest.Lab{Complete: func(_ lab.Job, trial *results.Trial) {
		trial.Downgrade(results.OutcomeFailed, "the simulated clock stood still")
		trial.Crashed = true
	}}
	execute := func(_ context.Context, round *study.Runner) error {
		l.Run(t, round)
		return lab.ErrAllFailed
	}
	_, err := explain.Screen(t.Context(), system{}.load(t), execute, func(string) {})
	assert.EqualError(t, err, "--explain needs code that runs with topology=simulated")
}

func TestCodeThatIsNotDurableEndsTheScreening(t *testing.T) {
	l := &labtest.Lab{Complete: func(_ lab.Job, trial *results.Trial) {
		trial.Fsyncs = &results.FsyncCheck{Puts: 1000, Unsynced: 1}
	}}
	execute := func(_ context.Context, round *study.Runner) error {
		l.Run(t, round)
		return nil
	}
	_, err := explain.Screen(t.Context(), system{}.load(t), execute, func(string) {})
	assert.ErrorContains(t, err, "only once a quorum has synced it")
}

// The catch-up of a single trial varies with its elections, so it may seem to gain from cores that it does not use.
func TestIdleCatchUpIsNotCPUBound(t *testing.T) {
	for busy, isCPUBound := range map[float64]bool{0.01: false, 0.9: true} {
		l := &labtest.Lab{Complete: func(j lab.Job, trial *results.Trial) {
			system{gains: map[string]float64{"cores=4": 2}}.complete(j, trial)
			cpu := results.Utilization{Resource: results.Resource{Kind: results.ResourceNodeCPU}, Busy: busy}
			trial.CatchUpUsage = &results.CatchUpUsage{Utilization: results.Utilizations{cpu}}
		}}
		comparison := screen(t, system{}.load(t), l)
		assert.Equal(t, isCPUBound, comparison.Run.Experiment.Explanation.IsCPUBound)
	}
}
