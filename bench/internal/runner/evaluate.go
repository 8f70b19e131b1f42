package runner

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// evaluate computes the trial's metrics from the recording of its load and from the samples that
// were taken at both ends of the window.
func (t *trial) evaluate(rec *load.Recording) {
	t.WindowS = rec.Window().Seconds()
	t.Operations = rec.Operations
	t.Errors = rec.Errors
	t.ErrorsByCode = rec.ErrorsByCode
	t.ShortSliceErrors = rec.CountSliceErrors
	t.BackedOff = rec.BackedOff
	t.Unfinished = rec.Unfinished
	t.OpsPerS = rec.OpsPerSecond()
	if rec.Operations > 0 {
		t.BytesPerS = t.OpsPerS * float64(rec.ValueBytes) / float64(rec.Operations)
	}
	t.SetLatencies(rec, t.runner.SLO)
	if !t.system.Stateless {
		t.Reads = results.NewReads(rec)
	}
	for _, revision := range rec.AckedRevisions {
		if revision > 0 && !t.system.Stateless { // an echo server stores nothing
			t.AckedKeys++
		}
	}
	for _, iv := range rec.Intervals {
		t.Series = append(t.Series, results.Point{
			OffsetS:    iv.Offset.Seconds(),
			Operations: iv.Operations,
			Errors:     iv.Errors,
			P50Ns:      int64(iv.P50),
			P99Ns:      int64(iv.P99),
			MaxNs:      int64(iv.Max),
		})
	}

	if t.variant.Settings.Cluster.Topology != cluster.External && !t.after.at.IsZero() {
		t.UptimeS = t.after.at.Sub(t.Started).Seconds()
	}
	t.Processes, t.Counters = t.after.since(t.before)
	if t.launched != nil && t.launched.isUsed {
		t.omitPeakMemory()
	}
	t.Oversized = t.oversizedAppends()
	t.Stages = stagesBetween(t.before.stages, t.after.stages, t.maxStageDuration(rec))

	if t.injector != nil {
		t.injector.record(&t.Trial)
	}
	measureDowntime(&t.Trial, rec, t.variant.ReportedOperations())
	t.IncludeOverrun(rec)
}

// maxStageDuration returns the longest plausible duration in the nodes' histograms, or 0 if there
// is no limit.
//
// A follower outside the quorum may still be receiving an entry when its cluster is suspended
// between two time slices. Its clock keeps running, so that stage appears to last as long as the
// slices of all other clusters. No operation of the load spans a suspension, so a stage that takes
// longer than the slowest operation cannot be part of any operation.
func (t *trial) maxStageDuration(rec *load.Recording) time.Duration {
	if !t.suspended {
		return 0
	}
	return time.Duration(rec.ServiceAll().Max())
}

// decideOutcome sets the outcome of an evaluated trial and writes its latency histograms. It reads
// acknowledged writes back even if the trial failed, because failed trials are the likeliest to
// lose writes.
func (t *trial) decideOutcome(ctx context.Context, rec *load.Recording) error {
	t.LossExcuse = lossExcuse(&t.variant.Settings)

	// With planned events, a stall is expected and may last beyond the window.
	unexpectedStall := t.isStalled() && t.injector == nil
	if t.Operations == 0 || unexpectedStall {
		t.Downgrade(results.OutcomeFailed, t.describeFailure(ctx, rec))
		return t.verify(ctx, rec)
	}

	if t.Kind == results.TrialMeasured {
		t.Hlog = fmt.Sprintf("%s-r%d.hlog", t.Variant, t.Repetition)
		if err := t.runner.Dir.CreateFile(t.Hlog, rec.WriteHlog); err != nil {
			return err
		}
	}
	t.audit(rec)
	return t.verify(ctx, rec)
}

// isStalled reports whether the target stopped responding or fell behind: at least half of the
// clients are still waiting, or more than 1% of the operations are unfinished. A smaller number of
// unfinished operations merely counts as failed operations.
func (t *trial) isStalled() bool {
	halfOfClients := 2*t.Unfinished >= uint64(t.variant.Settings.Load.Clients)
	overOnePercent := 100*t.Unfinished > t.Operations
	return t.Unfinished > 0 && (halfOfClients || overOnePercent)
}

func formatUnfinished(operations uint64) string {
	return fmt.Sprintf("%s still had no response %v after the window",
		humanize.Plural(int(operations), "operation"), backlogTimeout)
}

// describeFailure explains, as far as it is known, why the trial's window failed.
func (t *trial) describeFailure(ctx context.Context, rec *load.Recording) string {
	cfg := &t.variant.Settings.Load
	problem := formatUnfinished(rec.Unfinished)
	switch {
	case rec.Operations+rec.WarmupOperations == 0, rec.Operations == 0 && cfg.Rate == 0:
		problem = "no operation was acknowledged"
	case cfg.Rate > 0: // an open loop may have spent the whole window on the backlog of its warm-up
		problem = fmt.Sprintf("cannot sustain %s ops/s with %s: %s",
			experiment.FormatNumber(cfg.Rate), humanize.Plural(cfg.Clients, "client"), problem)
		if advice := t.clientLimitAdvice(); advice != "" {
			problem += "; " + advice
		}
	}

	if rec.Errors > 0 {
		var counts []string
		for _, code := range slices.Sorted(maps.Keys(rec.ErrorsByCode)) {
			counts = append(counts, fmt.Sprintf("%s %d", code, rec.ErrorsByCode[code]))
		}
		problem += " (" + strings.Join(counts, ", ") + "): " + rec.FirstError
	}
	return t.appendNodeProblem(ctx, problem)
}

// appendNodeProblem appends the first problem that any node reports about itself to a message.
func (t *trial) appendNodeProblem(ctx context.Context, message string) string {
	if t.observe == nil {
		return message
	}
	for _, n := range t.nodes.Nodes() {
		if status, err := t.observe(ctx, n); err == nil && status.Problem != "" {
			return message + ": " + status.Problem
		}
	}
	return message
}
