package plot

import (
	"cmp"
	"fmt"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/stats"
	"raftlab/internal/humanize"
)

// minLagAxisNs is the least that the y axis of a lag chart covers, so that noise looks like noise.
const minLagAxisNs = 100e6

// LagSection charts the lag of the variants that left a follower behind. The charts of the others are
// among their details.
func LagSection(r *report.Report) doc.Section {
	var charts []*chart.Chart
	for i := range r.Summary.Variants {
		v := &r.Summary.Variants[i]
		if t := mostLaggingTrial(r.Run, v.Variant.ID); t != nil && t.LeftFollowerBehind() && len(charts) < maxTimelines {
			c := lagChart(t)
			c.Title = phrase.Join(" with ", c.Title, phrase.InSentence(r.Label(v)))
			charts = append(charts, c)
		}
	}
	chart.ShareAxes(charts)
	return doc.Section{ID: "lag", Title: "Follower lag", Detail: doc.Full, Blocks: []doc.Block{Figures(r.Run, charts)}}
}

// mostLaggingTrial returns the trial of a variant with the highest lag, preferring those that left a
// follower behind. It returns nil if none has enough samples for a chart.
func mostLaggingTrial(run *results.Run, variant string) *results.Trial {
	var trials, behind []*results.Trial
	isLongEnough := func(l results.FollowerLag) bool { return len(l.LagsS) > 2 }
	for i := range run.Trials {
		t := &run.Trials[i]
		if t.Variant != variant || t.Kind == results.TrialProfile || !slices.ContainsFunc(t.FollowerLags, isLongEnough) {
			continue
		}
		trials = append(trials, t)
		if t.LeftFollowerBehind() {
			behind = append(behind, t)
		}
	}
	if len(behind) > 0 {
		trials = behind
	}
	if len(trials) == 0 {
		return nil
	}
	return slices.MaxFunc(trials, func(a, b *results.Trial) int {
		return cmp.Compare(peakLag(a), peakLag(b))
	})
}

// peakLag returns the highest lag of a trial in nanoseconds.
func peakLag(t *results.Trial) float64 {
	peak := 0.0
	for _, follower := range t.FollowerLags {
		for _, seconds := range follower.LagsS {
			peak = max(peak, 1e9*seconds)
		}
	}
	return peak
}

// lagChart plots the lag of each follower in a trial.
func lagChart(t *results.Trial) *chart.Chart {
	peak := peakLag(t)
	c := &chart.Chart{
		Title: "Follower lag over time",
		Y:     chart.Linear(max(peak, minLagAxisNs)).Labeled("lag", humanize.Latency[float64]),
	}
	if peak == 0 {
		c.Takeaway = "No follower was measurably behind the leader."
	}
	end := 0.0
	for i, follower := range t.FollowerLags {
		s := chart.Series{Style: chart.Color(i)}
		for j := range min(len(follower.OffsetsS), len(follower.LagsS)) {
			s.Points = append(s.Points, chart.Point{X: follower.OffsetsS[j], Y: stats.Estimate{Center: 1e9 * follower.LagsS[j]}})
			end = max(end, follower.OffsetsS[j])
		}
		c.AddSeries(s)
		c.Legend = append(c.Legend,
			chart.Key{Text: fmt.Sprint("node ", follower.Node), Sample: chart.PlainLine, Style: s.Style})
	}
	const overrun = 1.01 // the last sample is a little late, which is not worth another tick
	c.X = chart.Linear(end/overrun).Labeled("time under load since the measurement began", humanize.Seconds)
	for _, e := range chartEvents(t) {
		if e.OffsetS <= end {
			c.Rules = append(c.Rules, chart.Rule{X: e.OffsetS, Tooltip: fmt.Sprintf("%.2f s: %s", e.OffsetS, e.Description)})
		}
	}
	c.AddCaption("This is the trial with the highest lag.")
	return c
}
