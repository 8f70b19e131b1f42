package runner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
)

// Thresholds of the audit. Beyond them the run warns that its figures are doubtful.
const (
	// maxStealFraction is the share of CPU time that the hypervisor gives to other machines.
	maxStealFraction = 0.02
	// maxLagFraction is the generator's lag as a share of an open loop's p99. Beyond it the trial
	// measures the generator.
	maxLagFraction = 0.1
	// maxBackgroundCPUFraction is the share of CPU time that other programs use during a run.
	maxBackgroundCPUFraction = 0.1
)

// auditStart returns warnings about the build and the number of blocks.
func auditStart(run *results.Run) []string {
	e, repetitions := &run.Environment, run.Experiment.Repetitions
	var warnings []string
	if e.Dirty == "true" {
		warnings = append(warnings, "built with uncommitted changes: the recorded commit is not the measured code")
	}
	if e.Race {
		warnings = append(warnings, "built with the race detector: the figures are far too low")
	}
	if repetitions < stats.MinRepetitions && run.SLO == nil {
		warnings = append(warnings, fmt.Sprintf("intervals need %d repetitions or more, not %d", stats.MinRepetitions, repetitions))
	}
	return warnings
}

// audit adds warnings to the trial, and invalidates it if gets missed written keys.
func (t *trial) audit(rec *load.Recording) {
	if t.variant.Settings.Load.Rate > 0 && t.Kind != results.TrialProfile {
		t.auditLag(time.Duration(rec.Lag().ValueAtPercentile(99)))
	}
	if advice := t.clientLimitAdvice(); advice != "" && t.Kind == results.TrialMeasured {
		t.Warn(advice)
	}
	if t.Counters["elections_won"] > 0 && len(t.Events) == 0 {
		t.Warn("a leader was elected in the window")
	}
	if t.Counters == nil && len(t.Events) == 0 {
		t.Warn("a node ended in the window or did not answer, so counters are missing")
	}
	if t.Errors > 0 {
		what := strings.Join(slices.Sorted(maps.Keys(t.ErrorsByCode)), ", ")
		if t.ErrorsByCode[codes.Unknown.String()] > 0 {
			what += ", such as " + rec.FirstError
		}
		t.Warn("operations failed: " + what)
	}
	if t.Unfinished > 0 {
		t.Warn(formatUnfinished(t.Unfinished))
	}
	if asked := t.runner.Experiment.Measure.Duration.Seconds(); t.Kind == results.TrialMeasured && t.WindowS < asked/2 {
		t.Warn(fmt.Sprintf("only %.2g s of %.2g s were measured, since some operations took longer than a turn on the "+
			"machine: use a longer --duration", t.WindowS, asked))
	}
	s := &t.variant.Settings
	stale := s.Client.Read == "stale" || t.system.StaleReads
	if mustFind := s.Op != "put" && !stale && !t.system.Stateless && !t.mayLoseData(); mustFind && rec.NotFound > 0 {
		missed := fmt.Sprintf("%d gets did not find a key that had been written", rec.NotFound)
		t.Violations = append(t.Violations, missed)
		t.Downgrade(results.OutcomeInvalid, missed)
	}
}

// clientLimitAdvice returns advice if the operations of an open loop waited for a free client, and "" otherwise. Each client
// has one operation in flight, so few clients limit the rate just as a slow service does. Only more clients tell which.
func (t *trial) clientLimitAdvice() string {
	const (
		// busyShare of the clients' time makes it likely that all are busy at once, even without a stall.
		busyShare = 0.25
		// waitFactor is by how much that wait must lengthen p99 to matter.
		waitFactor = 1.25
	)
	s := &t.variant.Settings
	service := t.Service["all"]
	inFlight := s.Load.Rate * service.MeanNs / float64(time.Second) // by Little's law
	busy := inFlight / float64(s.Load.Clients)
	waited := float64(t.Response["all"].P99Ns) > waitFactor*float64(service.P99Ns)
	if len(s.Events) > 0 || busy < busyShare || busy < 1 && !waited {
		return ""
	}
	return fmt.Sprintf("operations waited for a free client, so the limit may be clients=%d and not the service: "+
		"try --set clients=%d", s.Load.Clients, analysis.ClientGrowthFactor*s.Load.Clients)
}

// auditLag checks an open loop's p99 of lag. Response times include the lag and service times do not.
// If their p99 are close, the lag hit operations outside the tail and did no harm. An experiment about
// outages needs only the outage to be much longer than the lag.
func (t *trial) auditLag(lag time.Duration) {
	response, service := time.Duration(t.Response["all"].P99Ns), time.Duration(t.Service["all"].P99Ns)
	limit, harm := response, min(lag, response-service)
	what := fmt.Sprintf("response p99 %s, and service p99 is %s", humanize.Latency(response), humanize.Latency(service))
	tooLate := func() bool { return float64(harm) > maxLagFraction*float64(limit) }
	if tooLate() && t.runner.Experiment.Metric == results.MetricDowntime {
		t.Warn("the generator was too late for exact latencies; the time without service is checked separately")
		limit, harm = time.Duration(t.DowntimeNs), lag
		what = "the time without service " + humanize.Latency(limit)
	}
	if tooLate() {
		t.Downgrade(results.OutcomeLate, fmt.Sprintf("the generator fell behind its schedule: "+
			"lag p99 %s is more than %.0f %% of %s", humanize.Latency(lag), 100*maxLagFraction, what))
	}
}
