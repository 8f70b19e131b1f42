package explain_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/lab"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/study"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/study/explain"
	"raftlab/bench/internal/testsupport/labtest"
	"raftlab/bench/internal/testsupport/texttest"
	"raftlab/kv/setting"
)

// measureChanges returns a run with some repetitions of a load and of its changes, such as "lanes=shared".
// complete may be nil.
func measureChanges(
	t *testing.T, load *study.Runner, repetitions int, complete func(lab.Job, *results.Trial), flags ...string,
) *results.Run {
	t.Helper()
	var changes []experiment.Change
	for _, flag := range flags {
		key, value, _ := strings.Cut(flag, "=")
		changes = append(changes, experiment.Change{
			Fields: param.Key{{Name: key, Value: value}}, Role: setting.RoleTuning,
		})
	}
	load.Experiment.SkipAA = true
	load.Experiment.Measure.Repetitions = repetitions
	m, _ := load.Matrix.WithChanges(changes)
	run := study.NewRun(load.Experiment, m)
	run.Seed = load.Run.Seed + 1
	run.Experiment.Explanation = &results.Explanation{}
	(&labtest.Lab{Complete: complete}).Run(t, study.NewRunner(explain.Study{}, run, load.Experiment, m))
	return run
}

// reopen returns the report of a run that has been written and read again.
func reopen(t *testing.T, run *results.Run) *report.Report {
	t.Helper()
	encoded, err := json.Marshal(run)
	require.NoError(t, err)
	decoded := &results.Run{}
	require.NoError(t, json.Unmarshal(encoded, decoded))
	require.NoError(t, decoded.Validate())
	return all.NewReport("", decoded)
}

// briefOf returns the brief report with single spaces between its words.
func briefOf(t *testing.T, r *report.Report) string {
	t.Helper()
	texttest.CheckNarrow(t, page.Digest(r))
	return strings.Join(strings.Fields(page.Digest(r).Text()), " ")
}

func pageOf(t *testing.T, r *report.Report) string {
	t.Helper()
	var html strings.Builder
	require.NoError(t, page.Full(r).WriteHTML(&html))
	return html.String()
}

func TestArithmeticIsReported(t *testing.T) {
	const estimates = " These estimates are calculated from the settings, and leave out the CPU."
	const rows = " Each row is the most throughput that one setting allows."
	ceilings := []results.Ceiling{
		{Setting: "append-count", OpsPerS: 1200, Basis: "a"},
		{Setting: "batch-count", OpsPerS: 1500, Basis: "b"},
		{Setting: "clients", OpsPerS: 2000, Basis: "c"},
		{Setting: "tcp-buffer@2", OpsPerS: 1e5, Basis: "d"},
	}
	latency := results.Estimate{Seconds: 0.003, Basis: "e"}
	seconds := func(s float64) results.Estimate { return results.Estimate{Seconds: s, Basis: "f"} }
	const join = "rate=600 events=join+at+1s"
	for name, tt := range map[string]struct {
		flags      string
		arithmetic results.Arithmetic
		trial      func(*results.Trial) // it has 1000 ops/s
		want       string
		gap        string
	}{
		"no formula, as in an older run": {flags: "clients=8"},
		"a closed loop has no use for the latency alone": {
			flags: "clients=8", arithmetic: results.Arithmetic{MinLatency: latency},
		},
		"closed loop": {
			flags: "clients=8", arithmetic: results.Arithmetic{Ceilings: ceilings, MinLatency: latency},
			want: "By arithmetic ops/s append-count 1.2k ← binds first a batch-count 1.5k b clients=8 2k c" + rows + estimates,
		},
		"a limit that is out of reach": {
			flags:      "clients=8",
			arithmetic: results.Arithmetic{Ceilings: []results.Ceiling{ceilings[2], {Setting: "x", OpsPerS: 3e6}}},
			trial:      func(t *results.Trial) { t.OpsPerS = 2000 },
			want:       "clients=8 2k ← binds first c" + rows + estimates,
		},
		"an option is named once": {
			flags: "preset=saved/hashicorp-raft clients=8", arithmetic: results.Arithmetic{Ceilings: ceilings},
			want: "By arithmetic ops/s MaxAppendEntries 1.2k ← binds first a clients=8 2k c tcp_wmem/tcp_rmem@2 100k d" +
				rows + estimates,
		},
		"open loop": {
			flags: "rate=1000 clients=8", arithmetic: results.Arithmetic{Ceilings: ceilings[2:], MinLatency: latency},
			want: "By arithmetic ops/s used clients=8 2k 50% ← binds first c tcp-buffer@2 100k 1% d" + rows +
				" By arithmetic time lowest mean latency 3 ms e" + estimates,
		},
		"a share that rounds to nothing": {
			flags: "rate=10", arithmetic: results.Arithmetic{Ceilings: ceilings[3:]},
			want: "tcp-buffer@2 100k <0.1% ← binds first d",
		},
		"an open loop above its limit": {
			flags: "rate=4000 clients=8", arithmetic: results.Arithmetic{Ceilings: ceilings[2:]},
			want: "clients=8 2k 200% ← binds first c tcp-buffer@2 100k 4% d",
		},
		"the log outlasts a snapshot": {
			flags:      join,
			arithmetic: results.Arithmetic{Snapshot: seconds(9), RetainedLog: seconds(10), LongestRPC: seconds(3.4)},
			trial:      func(t *results.Trial) { t.CatchUpS = 11 },
			want: "snapshot 9 s f retained log 10 s f longest RPC 3.4 s f If a follower has to catch up, " +
				"a deadline on the RPCs between your nodes must exceed 3.4 s. " +
				"raftkv has none, so no trial shows a timeout." + estimates,
		},
		"a snapshot outlasts the log": {
			flags: join, arithmetic: results.Arithmetic{Snapshot: seconds(400), RetainedLog: seconds(10)},
			want: "retained log 10 s f A snapshot takes longer than the retained log lasts.",
		},
		"a library whose log is too short": {
			flags: join + " preset=hashicorp-raft",
			arithmetic: results.Arithmetic{
				Snapshot: seconds(400), RetainedLog: seconds(10), LongestRPC: seconds(400),
				NeededRetention: map[string]string{"TrailingLogs": "409600"},
			},
			want: "the log needs at least TrailingLogs=409600, which is calculated and not tested." + estimates,
		},
		"a slow catch-up": {
			flags: join, arithmetic: results.Arithmetic{Snapshot: seconds(2)},
			trial: func(t *results.Trial) { t.CatchUpS = 3 },
			want:  "snapshot 2 s f" + estimates,
			gap:   "The baseline's catch-up takes 3 s, but a snapshot only 2 s by arithmetic.",
		},
		"a catch-up without an estimate": {flags: join, trial: func(t *results.Trial) { t.CatchUpS = 3 }},
		"a catch-up that may use the log": {
			flags: "events=partition+follower+at+1s+for+1s", arithmetic: results.Arithmetic{Snapshot: seconds(2)},
			trial: func(t *results.Trial) { t.CatchUpS = 3 },
			want:  "snapshot 2 s f",
		},
		"far below": {
			flags: "preset=saved/hashicorp-raft", arithmetic: results.Arithmetic{Ceilings: ceilings[1:]},
			want: "MaxAppendEntries 1.5k ← binds first b",
			gap:  "The baseline reaches only 67% of the 1.5k ops/s that MaxAppendEntries allows by arithmetic.",
		},
		"overloaded far below": {
			flags: "rate=1400", arithmetic: results.Arithmetic{Ceilings: ceilings[1:2]},
			trial: func(t *results.Trial) { t.Overloaded = true },
			want:  "batch-count 1.5k 93% ← binds first b",
			gap:   "The baseline reaches only 67% of the 1.5k ops/s that batch-count allows by arithmetic.",
		},
		"a trial that was cut short shows no gap": {
			flags: "clients=8", arithmetic: results.Arithmetic{Ceilings: ceilings[2:]},
			trial: func(t *results.Trial) { t.Stopped = true },
			want:  "clients=8 2k ← binds first c",
		},
	} {
		t.Run(name, func(t *testing.T) {
			run := measureChanges(t, runnerFor(t, tt.flags), 1, func(_ lab.Job, trial *results.Trial) {
				if tt.trial != nil {
					tt.trial(trial)
				}
			})
			run.Experiment.Explanation.Arithmetic = tt.arithmetic
			r := reopen(t, run)
			var encoded, markdown strings.Builder
			require.NoError(t, export.WriteJSON(&encoded, []*report.Report{r}))
			require.NoError(t, page.Digest(r).WriteMarkdown(&markdown))
			brief := briefOf(t, r)
			assert.Contains(t, brief, tt.want)
			assert.Contains(t, brief, tt.gap)

			once := func(isWanted bool) int { return map[bool]int{true: 1}[isWanted] }
			for _, output := range []string{brief, pageOf(t, r), encoded.String(), markdown.String()} {
				assert.Equal(t, once(tt.want != ""), strings.Count(output, "These estimates are calculated"))
				assert.Equal(t, once(tt.gap != ""), strings.Count(output, "The simulation decides."))
			}
		})
	}
}

func TestWhatIsKnownIsTheResult(t *testing.T) {
	load := runnerFor(t, "link-delay=5ms clients=8")
	record := explain.NewRecord(load)
	r := reopen(t, record.Unfinished(errors.New("3 nodes need more memory")))
	assert.True(t, r.Run.HasFindings())
	assert.Regexp(t, "=> No trial was completed, so the arithmetic is the result. "+
		"! INCOMPLETE: The screening was not completed: 3 nodes need more memory. .* By arithmetic ops/s clients=8 ",
		briefOf(t, r))
	assert.NotContains(t, briefOf(t, r), "errors", "no trial has counted them")

	gains := map[string]float64{"lanes=shared": 2, "cores=4": 3, "calls=batched": 0.5, "packing=entry": 4}
	complete := func(j lab.Job, t *results.Trial) {
		t.OpsPerS *= cmp.Or(gains[j.Variant.Name], 1)
		t.Stopped = j.Variant.Name == "packing=entry"
		t.Hlog = "histograms/" + t.FilePrefix()
	}
	record.Add(measureChanges(t, load, 1, complete))
	record.Add(measureChanges(t, load, 1, complete, "calls=batched", "cores=4", "packing=entry", "batching=none"))
	record.Add(measureChanges(t, load, 1, complete, "lanes=shared", "codec=zero-copy", "batching=linger", "conns=2"))
	const unconfirmed = "Unconfirmed kind change ops/s vs baseline baseline 1k settings lanes=shared 2k throughput 2.0x "
	const noAdvice = "=> No change was confirmed, so there is no advice. ! INCOMPLETE: "

	r = reopen(t, record.Unfinished(context.Canceled))
	assert.Contains(t, briefOf(t, r), noAdvice+"The screening was not completed: it was interrupted.")
	assert.Contains(t, briefOf(t, r), unconfirmed)
	assert.Contains(t, briefOf(t, r), "may be noise. The HTML report has 1 more change.")
	assert.Contains(t, pageOf(t, r), "throughput -50%")
	assert.Equal(t, load.Run.Seed, r.Run.Seed)
	require.Len(t, r.Run.Trials, 1)
	assert.Empty(t, r.Run.Trials[0].Hlog, "that file is not in this directory")

	confirmation := measureChanges(t, load, 4, complete, "lanes=shared")
	record.CopyTo(confirmation)
	assert.NotContains(t, briefOf(t, reopen(t, confirmation)), "Unconfirmed")
	confirmation.Complete = false
	assert.Contains(t, briefOf(t, reopen(t, confirmation)), "=> Use lanes=shared", "only the profiles are missing")
	for _, trials := range []int{7, 0} {
		confirmation.Trials = confirmation.Trials[:trials]
		confirmation.TrialsCompleted = trials
		brief := briefOf(t, reopen(t, confirmation))
		assert.Contains(t, brief, noAdvice+"The confirmation has only ")
		assert.Contains(t, brief, unconfirmed)
	}
}

func TestUnfinishedScreeningShowsViolation(t *testing.T) {
	load := runnerFor(t, "clients=8")
	record := explain.NewRecord(load)
	record.Add(measureChanges(t, load, 1, nil))
	record.Add(measureChanges(t, load, 1, func(j lab.Job, t *results.Trial) {
		if !j.Variant.Baseline {
			t.Violations = []string{"a write was lost"}
		}
	}, "lanes=shared"))
	assert.Regexp(t, "VIOLATION: lanes=shared.*a write was lost", briefOf(t, reopen(t, record.Unfinished(assert.AnError))))
}

func TestFailedBaselineHasRowOnlyBesideChanges(t *testing.T) {
	load := runnerFor(t, "clients=8")
	record := explain.NewRecord(load)
	fail := func(j lab.Job, t *results.Trial) {
		if j.Variant.Baseline {
			t.Downgrade(results.OutcomeFailed, "there is no leader")
		}
	}
	record.Add(measureChanges(t, load, 1, fail))
	assert.NotContains(t, briefOf(t, reopen(t, record.Unfinished(nil))), "Unconfirmed")
	record.Add(measureChanges(t, load, 1, fail, "lanes=shared"))
	assert.Contains(t, briefOf(t, reopen(t, record.Unfinished(nil))), "baseline – settings lanes=shared 1k handled")
}

func TestSingleTrialsKeepTheirBounds(t *testing.T) {
	load := runnerFor(t, "events=join+at+1s")
	record := explain.NewRecord(load)
	record.Add(measureChanges(t, load, 1, func(_ lab.Job, t *results.Trial) {
		t.CatchUpS = 9
		t.CensoredMetrics = []string{results.MetricCatchUp}
	}))
	assert.Contains(t, briefOf(t, reopen(t, record.Unfinished(nil))), "Unconfirmed change catch-up baseline at least 9 s")

	load = runnerFor(t, "clients=8")
	record = explain.NewRecord(load)
	record.Add(measureChanges(t, load, 1, func(_ lab.Job, t *results.Trial) {
		t.Utilization = results.Utilizations{{Resource: results.Resource{Kind: results.ResourceNodeCPU, Node: 1}, Busy: 1}}
	}))
	assert.Contains(t, briefOf(t, reopen(t, record.Unfinished(nil))), "Unconfirmed change ops/s baseline at most 1k")
}

func TestCauseOfFailedBaselineIsReportedOnce(t *testing.T) {
	const cause = "there is no leader"
	load := runnerFor(t, "link-delay=5ms")
	record := explain.NewRecord(load)
	_, err := explain.Screen(t.Context(), load, func(_ context.Context, round *study.Runner) error {
		(&labtest.Lab{Complete: func(_ lab.Job, t *results.Trial) {
			t.Operations = 0
			t.Downgrade(results.OutcomeFailed, cause)
		}}).Run(t, round)
		record.Add(round.Run)
		return nil
	}, func(string) {})
	require.ErrorContains(t, err, cause)
	assert.Equal(t, 1, strings.Count(briefOf(t, reopen(t, record.Unfinished(err))), cause))
}
