package raftbench

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/load"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study"
	"raftlab/internal/humanize"
	"raftlab/internal/wrap"
)

// intervalColumns is the format of the heading and the rows that an intervalPrinter prints.
const intervalColumns = "%7s %8s %9s %9s %9s %8s"

// intervalPrinter displays the progress of a plain load as a table with a permanent row for each
// interval, whether or not its output is a terminal. Below these rows, it behaves like its
// progressPrinter.
type intervalPrinter struct {
	*progressPrinter
	run *results.Run

	hasConditions bool // they have been printed
}

// Show implements [study.Observer].
func (ip *intervalPrinter) Show(p *study.Progress) {
	iv := &p.Interval
	switch isMeasured := p.Job.Kind == results.TrialMeasured && p.Keys == nil && p.Interim == nil; {
	case isMeasured && iv.BeginsWindow():
		ip.printHeading(p.Job.Repetition)
	case isMeasured && iv.Drain:
	case isMeasured && iv.Length > 0 && !iv.Warmup:
		ip.Notify(formatInterval(iv))
	}
	ip.progressPrinter.Show(p)
}

func (ip *intervalPrinter) printHeading(repetition int) {
	if !ip.hasConditions {
		ip.hasConditions = true
		conditions := doc.Document{Compact: true, Preface: page.LoadConditions(&report.Report{Run: ip.run})}
		ip.Notify(strings.TrimSuffix(conditions.TextFor(wrap.Width(ip.out)), "\n"))
	}
	ip.Notify("")
	if total := ip.run.Experiment.Repetitions; total > 1 {
		ip.Notify(fmt.Sprintf("Repetition %d of %d", repetition, total))
	}
	ip.Notify(fmt.Sprintf(intervalColumns, "time", "ops/s", "p50 ms", "p99 ms", "max ms", "errors"))
}

// formatInterval returns the row of an interval, without the percentiles that have too few samples.
func formatInterval(iv *load.Interval) string {
	milliseconds := func(latency time.Duration, isKnown bool) string {
		switch {
		case !isKnown:
			return doc.Missing
		case results.IsClamped(int64(latency)):
			return fmt.Sprint("≥ ", load.MaxLatency.Milliseconds())
		}
		return fmt.Sprintf("%.2f", float64(latency)/float64(time.Millisecond))
	}
	return fmt.Sprintf(intervalColumns,
		(iv.Offset + iv.Length).Round(time.Millisecond),
		humanize.Count(float64(iv.Operations)/iv.Length.Seconds()),
		milliseconds(iv.P50, answer.HasSamplesFor(0.5, iv.Operations)),
		milliseconds(iv.P99, answer.HasSamplesFor(0.99, iv.Operations)),
		milliseconds(iv.Max, iv.Operations > 0),
		strconv.FormatUint(iv.Errors, 10))
}
