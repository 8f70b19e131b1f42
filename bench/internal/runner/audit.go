package runner

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/slo"
)

const (
	// maxLagFraction is the highest acceptable lag of the load generator, as a fraction of an open
	// loop's p99 latency. Above it, the trial measures the load generator more than the target. A
	// generator that shares its cores with the nodes commonly reaches 10% to 20% at any rate, so a
	// stricter limit would leave few trials, and mostly those in which the machine was quiet.
	maxLagFraction = 0.5
	// maxDowntimeLagFraction is the highest acceptable lag as a fraction of a measured downtime.
	maxDowntimeLagFraction = 0.1
)

// auditStart returns warnings about the build and the number of repetitions.
func auditStart(run *results.Run, minRepetitions int) []string {
	var warnings []string
	if run.Environment.Dirty == "true" {
		warnings = append(warnings, "built with uncommitted changes: the recorded commit is not the measured code")
	}
	if run.Environment.Race {
		warnings = append(warnings, "built with the race detector: performance is far below that of a normal build")
	}
	if repetitions := run.Experiment.Repetitions; repetitions < minRepetitions && run.SLO == nil {
		warnings = append(warnings, fmt.Sprintf("confidence intervals need at least %d repetitions, but this run has %d",
			minRepetitions, repetitions))
	}
	return warnings
}

// auditReads returns a warning for each pair of targets whose gets are compared although they have
// different consistency levels.
func auditReads(m *experiment.Matrix) []string {
	var warnings []string
	for _, v := range m.Variants {
		i := slices.IndexFunc(m.Variants, func(other experiment.Variant) bool { return other.ID == v.BaselineID })
		if i < 0 || v.Role != results.RoleMeasured {
			continue
		}
		own := &v.Settings
		baseline := &m.Variants[i].Settings
		bothRead := own.HasReads() && baseline.HasReads()
		comparesStores := own.Target != baseline.Target && hasKnownConsistency(own) && hasKnownConsistency(baseline)
		if !bothRead || !comparesStores || own.Client.Read == baseline.Client.Read {
			continue
		}
		warning := fmt.Sprintf("the compared targets differ in read consistency: %s uses the equivalent of read=%s, "+
			"%s of read=%s", own.Target, own.Client.Read, baseline.Target, baseline.Client.Read)
		if !slices.Contains(warnings, warning) {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}

// hasKnownConsistency reports whether the read setting describes the gets of a variant's target.
func hasKnownConsistency(s *experiment.Settings) bool {
	system := s.Driver()
	return system.Consistency != nil || system.SelectsConsistency
}

// audit adds warnings about anything that makes the trial's metrics doubtful. It invalidates the
// trial if a get or a scan did not find a key that had been written.
func (t *trial) audit(rec *load.Recording) {
	s := &t.variant.Settings
	if s.Load.Rate > 0 && t.Kind != results.TrialProfile {
		t.auditLag(time.Duration(rec.Lag().ValueAtPercentile(99)))
	}
	if advice := t.clientLimitAdvice(); advice != "" && t.Kind == results.TrialMeasured {
		t.Warn(advice)
	}
	if t.Counters["elections_won"] > 0 && len(t.Events) == 0 {
		t.Warn("a leader election occurred during the measurement window")
	}
	if t.Counters == nil && len(t.Events) == 0 {
		t.Warn("counters are missing because a node exited or did not respond")
	}
	if t.Errors > 0 {
		summary := strings.Join(slices.Sorted(maps.Keys(t.ErrorsByCode)), ", ")
		if t.ErrorsByCode[codes.Unknown.String()] > 0 || t.BackedOff {
			summary += ", such as " + rec.FirstError
		}
		t.Warn("operations failed: " + summary)
	}
	if t.Errors == 0 && rec.CountSliceErrors > 0 {
		t.Warn("operations failed in short slices, which the error count does not cover: " + rec.FirstError)
	}
	if t.Unfinished > 0 {
		t.Warn(formatUnfinished(t.Unfinished))
	}
	planned := t.runner.Experiment.Measure.Duration.Seconds()
	if t.Kind == results.TrialMeasured && t.WindowS < planned/2 && !t.runner.groupUsesShortSlices {
		t.Warn(fmt.Sprintf("only %.2g s of %.2g s were measured, because some operations took longer than a time slice: "+
			"use a longer --duration", t.WindowS, planned))
	}

	staleReads := s.Client.Read == "stale" || t.system.StaleReads
	mustFindKeys := !staleReads && !t.system.Stateless && t.LossExcuse == ""
	if mustFindKeys && rec.NotFound > 0 {
		violation := fmt.Sprintf("%d gets did not find a key that had been written", rec.NotFound)
		t.Violations = append(t.Violations, violation)
		t.Downgrade(results.OutcomeInvalid, violation)
	}
	if mustFindKeys && rec.EmptyScans > 0 {
		violation := fmt.Sprintf("%d scans returned nothing, although their first key had been written", rec.EmptyScans)
		t.Violations = append(t.Violations, violation)
		t.Downgrade(results.OutcomeInvalid, violation)
	}
}

// clientLimitAdvice returns advice if the operations of an open loop had to wait for a free client,
// and "" otherwise. Each client has one operation in flight, so too few clients limit the
// throughput just as a slow target does. Only a run with more clients can tell the two apart.
func (t *trial) clientLimitAdvice() string {
	const (
		// minUtilization is the utilization of the clients from which it is likely that all of them
		// are busy at once, even if the target never stalls.
		minUtilization = 0.25
		// minWaitFactor is how much waiting for a client must raise the p99 latency to matter.
		minWaitFactor = 1.25
	)
	s := &t.variant.Settings
	service := t.Service["all"]
	inFlight := s.Load.Rate * service.MeanNs / float64(time.Second) // by Little's law
	utilization := inFlight / float64(s.Load.Clients)
	waited := float64(t.Response["all"].P99Ns) > minWaitFactor*float64(service.P99Ns)
	if len(s.Events) > 0 || utilization < minUtilization || (utilization < 1 && !waited) {
		return ""
	}
	return fmt.Sprintf("operations waited for a free client, so the bottleneck may be clients=%d and not the target: "+
		"try --set clients=%d", s.Load.Clients, slo.ClientGrowthFactor*s.Load.Clients)
}

// auditLag records how much the p99 lag of the load generator has distorted the trial's result,
// and marks the trial as late if that is too much.
//
// Response times include the lag, and service times do not. If their p99 values are close, the lag
// affected only operations outside the tail and did no harm. An experiment that measures downtime
// requires only that the downtime be much longer than the lag.
func (t *trial) auditLag(lag time.Duration) {
	response := time.Duration(t.Response["all"].P99Ns)
	service := time.Duration(t.Service["all"].P99Ns)
	distortion := min(lag, response-service)
	if distortion <= 0 {
		return
	}
	fraction := float64(distortion) / float64(response)
	markLate := func(limit float64, metric string) {
		t.Downgrade(results.OutcomeLate, fmt.Sprintf("the load generator fell behind its schedule: "+
			"its p99 lag of %s exceeds %.0f%% of %s", humanize.Latency(lag), 100*limit, metric))
	}

	switch t.runner.Experiment.Metric {
	case results.MetricCatchUp: // it is timed independently of the load
	case results.MetricDowntime:
		if fraction <= results.NotableLagFraction {
			return
		}
		t.Warn("the load generator lagged too much for accurate latencies; downtime is checked separately")
		if downtime := time.Duration(t.DowntimeNs); float64(lag) > maxDowntimeLagFraction*float64(downtime) {
			markLate(maxDowntimeLagFraction, "the downtime of "+humanize.Latency(downtime))
		}
	default:
		t.LagFraction = fraction
		limit := maxLagFraction
		if t.runner.MaxRegression > 0 {
			// Lag shrinks the ratio of two latencies, and nobody reads the warnings of a gate that passes.
			limit = results.NotableLagFraction
		}
		if fraction > limit {
			markLate(limit, fmt.Sprintf("the p99 response time of %s (p99 service time: %s)",
				humanize.Latency(response), humanize.Latency(service)))
		}
	}
}
