package lab

import (
	"slices"
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
)

// minWindowLatencies is the number of mean latencies below which a window is too short for a verdict.
const minWindowLatencies = 4

// plannedWarmup returns a variant's warm-up before its pace is known.
func (p *Planner) plannedWarmup(s *experiment.Settings) time.Duration {
	measure := &p.experiment.Measure
	if measure.FixedWarmup || measure.Warmup == 0 {
		return measure.Warmup
	}
	return max(measure.Warmup, s.SlowStartTime())
}

// planLoad returns a variant's load with its planned lengths, and says which of them may still
// change.
func (p *Planner) planLoad(s *experiment.Settings, kind string, window time.Duration) load.Config {
	measure := &p.experiment.Measure
	cfg := s.LoadConfig()
	cfg.Warmup = p.plannedWarmup(s)
	cfg.Duration = window
	if p.hasEvents { // they are timed for the planned lengths
		return cfg
	}

	cfg.ExtendsWarmup = !measure.FixedWarmup
	cfg.ExtendsWindow = !measure.FixedDuration && kind != results.TrialProfile
	if s.IsSimulated() {
		cfg.Sizing = s.Sizing()
		cfg.Sizing.SetsInterval = cfg.ExtendsWindow && !p.experiment.IsExplicit("interval")
	}
	if cfg.Rate > 0 {
		fixOpenLoopLengths(&cfg)
	}
	return cfg
}

// fixOpenLoopLengths decides the lengths of an open loop in advance. It counts its operations however late
// they complete, and under overload its latency grows with the window.
func fixOpenLoopLengths(cfg *load.Config) {
	if cfg.Sizing != nil {
		// In a shorter window, a slight overload would not build a queue that can be told from a stall.
		const minWindow = overloadDivisor * minOverloadDelay
		warmup, window := cfg.LengthsFor(load.Pace{Throughput: cfg.Rate})
		cfg.Warmup = max(warmup, cfg.Warmup)
		cfg.Duration = max(window, min(cfg.Duration, minWindow))
	}
	cfg.ExtendsWarmup = false
	cfg.ExtendsWindow = false
}

// lengths holds the warm-up and the window that a trial has got.
type lengths struct{ Warmup, Window time.Duration }

// pairing identifies the trials that are compared with each other.
type pairing struct {
	baseline   string
	repetition int
}

func (j Job) pairing() pairing {
	if j.Variant.Baseline {
		return pairing{baseline: j.Variant.ID, repetition: j.Repetition}
	}
	return pairing{baseline: j.Variant.BaselineID, repetition: j.Repetition}
}

// recordLengths records the lengths that the trial has got, also for EqualLengths.
func (t *trial) recordLengths(l lengths) {
	if t.job.Kind != results.TrialMeasured {
		return
	}
	if l.Window != t.batch.Window {
		t.result.AdaptedWindowS = l.Window.Seconds()
	}
	if t.batch.Policy.Lengths == EqualLengths {
		t.pairedLengths[t.job.pairing()] = l
	}
}

// adoptLengths fixes the lengths of a load, if the trial must have those of an earlier one.
func (t *trial) adoptLengths(cfg *load.Config) {
	if l := t.pairedLengths[t.job.pairing()]; l != (lengths{}) {
		cfg.Warmup = l.Warmup
		cfg.Duration = l.Window
		cfg.ExtendsWarmup = false
		cfg.ExtendsWindow = false
	}
}

// checkWindow warns if the window of a healthy closed loop was too short for its operations. A time
// slice never is, and neither is the window of a target that was fast in its warm-up and then stalled.
func (t *trial) checkWindow(rec *load.Recording) (w results.Warning, applies bool) {
	cfg := &rec.Config
	isWhole := len(t.batch.Jobs) == 1 && !rec.Interrupted
	isHealthy := rec.Errors+rec.Unfinished == 0 && len(t.variant.Settings.Events) == 0
	needed := float64(minWindowLatencies * cfg.Clients) // each client completes one operation per latency
	wasFast := float64(rec.WarmupOperations)*cfg.Duration.Seconds() > needed*cfg.Warmup.Seconds()
	if cfg.Rate > 0 || !isWhole || !isHealthy || wasFast || float64(rec.Operations) >= needed {
		return results.Warning{}, false
	}
	latency := max(time.Duration(rec.ResponseAll().ValueAtPercentile(50)), slices.Max(rec.MaxOverrun[:]))
	w = results.WarnShortWindow.New("latencies", minWindowLatencies)
	if cfg.ThinkTime > 0 && cfg.Duration >= minWindowLatencies*latency { // the pauses explain the low count
		if rec.Operations > 0 {
			return results.Warning{}, false
		}
		w.Values["pause"] = cfg.ThinkTime.String()
	}
	w.Estimate.Center = (load.WindowLatencies * (latency + cfg.ThinkTime)).Seconds()
	return w, true
}
