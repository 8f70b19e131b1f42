package results

import (
	"math"
	"strings"
	"time"

	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// LengthRemedy is the remedy for trials that were too short.
type LengthRemedy struct {
	// Option is the measurement option to raise, which is "warmup" or "duration".
	Option string
	// Length is the value to try.
	Length time.Duration
}

// LengthRemedy returns what a warning about the run asks for. ok is false if longer trials are not its remedy,
// or if there is no value to suggest.
func (r *Run) LengthRemedy(w warning.Warning) (remedy LengthRemedy, ok bool) {
	const (
		maxLengthS = 3600 // the limit of both options
		margin     = 1.2
	)
	wholeSeconds := func(option string, seconds float64) (LengthRemedy, bool) {
		return LengthRemedy{Option: option, Length: humanize.SuggestedDuration(math.Ceil(min(seconds, maxLengthS)))}, true
	}

	switch w.Kind {
	case warning.Speedup, warning.Slowdown:
		if seconds := r.TimeUnderLoad(""); seconds > 0 { // a guess could be shorter than the warm-up that was too short
			return wholeSeconds("warmup", 2*seconds)
		}
	case warning.ShortWindow, warning.NoThroughput, warning.NoSnapshot:
		return wholeSeconds("duration", w.Estimate.Center)
	case warning.BudgetSpent:
		return wholeSeconds(strings.TrimPrefix(w.Values["flag"], "--"), w.Estimate.Center)
	case warning.FewSamples:
		return wholeSeconds("duration", margin*r.LongestWindowS()/w.Estimate.Center)
	case warning.NotCaughtUp, warning.FollowerBehind:
		return LengthRemedy{Option: "duration", Length: r.LongerWindow()}, true
	case warning.Drift:
		return r.DriftRemedy(w.Estimate.Center), true
	default:
	}
	return LengthRemedy{}, false
}

// DriftRemedy returns the remedy for a throughput that changed by the given factor during the window.
func (r *Run) DriftRemedy(factor float64) LengthRemedy {
	remedy := LengthRemedy{Option: "duration", Length: humanize.SuggestedDuration(2 * r.LongestWindowS())}
	if factor > 1 { // the cluster was still getting faster
		remedy.Option = "warmup"
	}
	return remedy
}

// LongerWindow returns the window to suggest for a run whose trials were too short.
func (r *Run) LongerWindow() time.Duration { return humanize.SuggestedDuration(4 * r.LongestWindowS()) }

// TimeUnderLoad returns the seconds for which the typical cluster of a variant was under load, or 0 if
// none was. An empty ID stands for all variants.
func (r *Run) TimeUnderLoad(variantID string) float64 {
	var times []float64
	for _, t := range r.TrialsOf(variantID, TrialMeasured) {
		if t.Operations > 0 {
			times = append(times, t.LoadS)
		}
	}
	if len(times) == 0 {
		return 0
	}
	return stats.UpperMedian(times)
}
