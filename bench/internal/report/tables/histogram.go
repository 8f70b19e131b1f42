package tables

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

const (
	// maxHistogramRows limits the height of a latency histogram in the terminal.
	maxHistogramRows = 8
	// histogramBarWidth is the length of its longest bar, in characters.
	histogramBarWidth = 40
)

// Histogram returns a variant's latency histogram for the terminal, with the share of the
// requests in each range and the cumulative share. It has no rows if no request succeeded, or if a
// closed loop has omitted the slowest.
func Histogram(v *answer.VariantSummary) doc.Table {
	h := v.Latency
	if h == nil || h.Count() == 0 || v.HidesDowntime {
		return doc.Table{}
	}
	t := doc.Table{
		Title: fmt.Sprintf("%s requests, %s, max %s", phrase.Count(h.Count()),
			humanize.Plural(int(min(v.Errors, math.MaxInt32)), "error"), phrase.Slowest(h.MaxNs)),
		Columns: slices.Concat(doc.NumberColumns("latency", "requests", "cumulative"), doc.TextColumns("")),
	}

	edges := slices.Concat([]time.Duration{0}, histogramEdges(h), []time.Duration{math.MaxInt64})
	var shares []float64
	for i := range len(edges) - 1 {
		shares = append(shares, h.Share(edges[i], edges[i+1]))
	}
	for i, share := range shares {
		bar := doc.Bar(share, slices.Max(shares), histogramBarWidth)
		t.AddRow(formatBin(edges[i], edges[i+1]), formatShare(share), formatShare(h.Share(0, edges[i+1])), bar)
	}
	return t
}

// histogramEdges returns the latencies that separate the rows of a histogram, in ascending order.
// They are 1 ms times a power of two, which suits the long tail of a latency distribution. At most
// 2% of the requests are below the first, and at most 0.1% above the last, if the rows suffice.
func histogramEdges(h *results.Histogram) []time.Duration {
	const (
		maxHeadShare = 0.02
		maxTailShare = 0.001
		lowestPower  = -6 // 16 µs; lower edges are not whole nanoseconds
		highestPower = 22 // over an hour
	)
	edge := func(power int) time.Duration { return time.Duration(math.Ldexp(float64(time.Millisecond), power)) }

	first := lowestPower
	for first < highestPower && h.Share(0, edge(first+1)) <= maxHeadShare {
		first++
	}
	last := first + 1
	for last < highestPower && h.Share(edge(last), math.MaxInt64) > maxTailShare {
		last++
	}

	// A wide distribution gets wider rows, so that neither its mode nor its tail is cut off.
	step := 1 + (last-first-1)/(maxHistogramRows-2)
	var edges []time.Duration
	for power := first; power < last+step; power += step {
		if power == first || edge(power) <= time.Duration(h.MaxNs) {
			edges = append(edges, edge(power))
		}
	}
	return edges
}

// formatBin formats a range of latencies in milliseconds: "< 1 ms", "1–2 ms" or "≥ 8 ms".
func formatBin(from, to time.Duration) string {
	format := func(d time.Duration) string {
		ms := float64(d) / float64(time.Millisecond)
		if ms < 1 {
			return strconv.FormatFloat(ms, 'g', 3, 64)
		}
		return strconv.FormatFloat(ms, 'f', 0, 64)
	}
	switch {
	case from == 0:
		return "< " + format(to) + " ms"
	case to == math.MaxInt64:
		return "≥ " + format(from) + " ms"
	}
	return format(from) + "–" + format(to) + " ms"
}

// formatShare formats a fraction with two decimals, since a tail is a small share.
func formatShare(fraction float64) string { return fmt.Sprintf("%.2f%%", 100*fraction) }
