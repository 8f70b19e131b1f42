package lab_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

// simulateEvents runs one trial of each variant with a window of 5 s. isGiven says whether the user has
// chosen that length.
func simulateEvents(t *testing.T, fixed, rest string, isGiven bool) *results.Run {
	t.Helper()
	source := "fixed: {topology: simulated, cores: 0, " + fixed + "}\n" +
		"measure: {warmup: 100ms, duration: 5s, repetitions: 1}\n" + rest
	run, _, err := tryExecute(t, source, func(o *options) {
		if !isGiven {
			o.experiment.Measure.DurationRange = experiment.AnyLength()
		}
	})
	require.NoError(t, err)
	require.NotEmpty(t, run.Trials)
	for _, trial := range run.Trials {
		require.Equal(t, results.OutcomeOK, trial.Outcome, trial.Problem)
	}
	return run
}

func TestTrialEndsAfterItsCatchUp(t *testing.T) {
	testutil.SkipIfShort(t)
	const fixed = "link-delay: 5ms, rate: 10, keys: 10"
	const vary = "vary: {events: [reconnect at 100ms, join at 100ms; partition 3 at 2s for 100ms]}"
	whole := simulateEvents(t, fixed, vary, true)
	for i, trial := range simulateEvents(t, fixed, vary, false).Trials {
		assert.InDelta(t, 5, whole.Trials[i].WindowS, 0.01)
		caughtUp := trial.Events[len(trial.Events)-1]
		assert.InDelta(t, caughtUp.OffsetS+1.15, trial.WindowS, 0.15)
		assert.Len(t, trial.Events, len(whole.Trials[i].Events))
		assert.Greater(t, len(trial.Series), 10)
		assert.Empty(t, trial.Warnings)
		assert.False(t, trial.Stopped)
	}
}

func TestTrialOutlastsItsCatchUp(t *testing.T) {
	const join = "events: join at 100ms, keys: 10, link-delay: 5ms, arrivals: even, "
	for name, tt := range testutil.OnlyIfShort(t, map[string]struct {
		fixed, metric string
		windowS       float64
	}{
		"another metric":   {fixed: "rate: 10", metric: "p99", windowS: 5},
		"no operation yet": {fixed: "rate: 0.4", metric: "catch-up", windowS: 2.5},
		"no catch-up in time": {
			fixed: "rate: 10, op: get, value-size: 64KiB, link-bandwidth: 100kB/s", metric: "catch-up", windowS: 5,
		},
	}, "another metric") {
		run := simulateEvents(t, join+tt.fixed, "metric: "+tt.metric, false)
		assert.InDelta(t, tt.windowS, run.Trials[0].WindowS, 0.01, name)
	}
}

func TestUtilizationIsThatOfTheCatchUp(t *testing.T) {
	testutil.SkipIfShort(t)
	const data = "value-size: 100kB, keys: 10, rate: 1, arrivals: even, "
	for fixed, want := range map[string]string{
		"link-bandwidth: 10Mbit/s, events: join at 1s":     "link 1→4",
		"nic-bandwidth: 10Mbit/s, events: reconnect at 1s": "nic of node 1",
	} {
		summary := runtest.Summarize(simulateEvents(t, data+fixed, "", true))
		utilization := tables.Resources(&summary.Variants[0]).Items[0]
		assert.Regexp(t, "^"+want+" ([7-9].|100)% during the catch-up$", utilization.Value)
	}
}

func TestInterruptedCatchUpLastsUntilTheNodeHasCaughtUp(t *testing.T) {
	testutil.SkipIfShort(t)
	const events = "partition 3 at 1s for 1s; partition 3 at 2020ms for 1s"
	trial := simulateEvents(t, "link-delay: 20ms, rate: 20, keys: 10, events: "+events, "", true).Trials[0]
	assert.Empty(t, trial.CensoredMetrics)
	assert.Empty(t, trial.Warnings)
	require.Len(t, trial.Events, 5)
	assert.InDelta(t, trial.Events[4].OffsetS-trial.Events[1].OffsetS, trial.CatchUpS, 0.01)
}

// What the cluster does with an event is a result, even if it fails or takes until after the window.
func TestFailedAndLateEventsCount(t *testing.T) {
	testutil.SkipIfShort(t)
	const noQuorum = "kill 2 at 1s; kill 3 at 1s; "
	const slowSuccessor = "kill 3 at 0s; stall-disk 2 at 500ms for 2s; transfer-leadership at 1s; "
	for _, tt := range []struct{ events, want string }{
		{events: slowSuccessor + "transfer-leadership at 4500ms", want: "1 of 2 leadership transfers failed"},
		{events: noQuorum + "join at 2s", want: "1 of 1 join failed"},
		{events: "transfer-leadership at 4990ms"},
		{events: "kill 3 at 1s; restart killed at 4990ms"},
	} {
		const fixed = "link-delay: 20ms, storage: wal, disk-delay: 20ms, rate: 10, arrivals: even, keys: 10, events: "
		warnings := runtest.Summarize(simulateEvents(t, fixed+tt.events, "", true)).Warnings
		assert.Equal(t, tt.want != "", warnings.Has(warning.EventsFailed), tt.events)
		assert.Contains(t, warnings.String(), tt.want)
	}
}

func TestSourceOfACatchUp(t *testing.T) {
	testutil.SkipIfShort(t)
	const fixed = "link-delay: 5ms, rate: 10, keys: 100, value-size: 10kB, events: reconnect at 100ms, log-retention: "
	for retention, want := range map[string]results.CatchUpSource{
		"64MiB": results.FromLog,
		"64KiB": results.FromSnapshot,
	} {
		assert.Equal(t, want, simulateEvents(t, fixed+retention, "", false).Trials[0].CatchUpSource, retention)
	}
}

// The node that restarts first has no peer yet, but it may become the leader that the others have to reach.
func TestAllNodesCatchUpAfterAllHaveRestarted(t *testing.T) {
	testutil.SkipIfShort(t)
	const kills = "kill 3 at 200ms; kill 2 at 300ms; kill 1 at 500ms; " // only node 1 has the longest log
	const restarts = "restart killed at 600ms; restart killed at 700ms; restart killed at 1900ms"
	trial := simulateEvents(t, "storage: wal, rate: 50, keys: 10, events: "+kills+restarts, "", true).Trials[0]
	var descriptions []string
	for _, e := range trial.Events {
		descriptions = append(descriptions, e.Description)
	}
	assert.Subset(t, descriptions, []string{"node 1 caught up", "node 2 caught up", "node 3 caught up"})
	assert.False(t, trial.Censored(results.MetricCatchUp))
}

func TestOnlyAKilledLeaderCausesDowntime(t *testing.T) {
	testutil.SkipIfShort(t)
	const vary = "vary: {events: [kill follower at 1s, kill leader at 1s]}"
	run := simulateEvents(t, "link-delay: 1ms, rate: 50, keys: 10", vary, true)
	summary := runtest.Summarize(run)
	assert.Regexp(t, `^none \(.* ms\)$`, tables.MetricCell(&summary.Variants[0], results.MetricDowntime).Text)
	assert.Regexp(t, `^[0-9.]+ ms$`, tables.MetricCell(&summary.Variants[1], results.MetricDowntime).Text)
}
