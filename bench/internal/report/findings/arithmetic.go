package findings

import (
	"fmt"
	"slices"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/option"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/humanize"
	"raftlab/internal/xslices"
)

// ArithmeticID is the ID of the [ArithmeticSection].
const ArithmeticID = "arithmetic"

const (
	arithmeticHeading = "By arithmetic"
	// maxShownCeilings leaves room for the limit, and for the two that would follow if it were raised.
	maxShownCeilings = 3
	// maxShownFactor hides a limit that is far above the lowest. Its basis would describe another load, such as
	// millions of writes in flight for one of eight clients.
	maxShownFactor = 100
	// minAgreement is the share of its estimated speed that a baseline reaches if the formulas cover what limits it.
	// They are meant to be right within a quarter.
	minAgreement = 0.75
)

// ArithmeticSection returns the brief form of what follows from the settings of a run of --explain. It needs no trial,
// and is empty if no formula applies.
func ArithmeticSection(run *results.Run) doc.Section {
	return doc.Section{ID: ArithmeticID, Detail: doc.Brief, Blocks: arithmeticBlocks(run, arithmeticNotes(run))}
}

// arithmeticBlocks returns the tables of the arithmetic, followed by some notes.
func arithmeticBlocks(run *results.Run, notes []string) []doc.Block {
	return append([]doc.Block{ceilingsTable(run), timesTable(run)}, doc.Paragraphs(notes...)...)
}

// calculatedBaseline returns the baseline of a run of --explain.
func calculatedBaseline(run *results.Run) Calculated {
	return Calculated{Variant: &run.Variants[0], Arithmetic: run.Experiment.Explanation.Arithmetic}
}

// ceilingsTable has the lowest limits on the throughput.
func ceilingsTable(run *results.Run) doc.Table {
	t := doc.Table{Columns: slices.Concat(
		doc.TextColumns(arithmeticHeading), doc.NumberColumns("ops/s", "used"), doc.TextColumns("", ""),
	)}
	v := calculatedBaseline(run)
	rows := v.ceilingRows(maxShownCeilings, func(c results.Ceiling) string {
		return nameOfCeiling(results.OptionsOf(run.Presets), v.Variant, c)
	})
	mark := "← binds first"
	for _, row := range rows {
		t.AddRow(slices.Insert(row, len(row)-1, mark)...)
		t.Notes = []string{"Each row is the most throughput that one setting allows."}
		mark = ""
	}
	t.DropEmptyColumns()
	return t
}

// ceilingRows returns up to n of the lowest ceilings, each with its name, its ops/s, the share that an open loop uses,
// and its basis.
func (v Calculated) ceilingRows(n int, nameOf func(results.Ceiling) string) (rows [][]string) {
	var names []string
	for _, c := range v.Ceilings {
		name := nameOf(c) // one option may stand for several settings
		if len(rows) == n || slices.Contains(names, name) || c.OpsPerS > maxShownFactor*v.Ceilings[0].OpsPerS {
			continue
		}
		used := ""
		if v.Rate() > 0 {
			used = formatShare(v.Rate() / c.OpsPerS)
		}
		names = append(names, name)
		rows = append(rows, []string{name, humanize.Count(c.OpsPerS), used, c.Basis})
	}
	return rows
}

// formatShare is like [humanize.Percent], but does not round a share to nothing.
func formatShare(share float64) string {
	const minShare = 0.001
	if share < minShare {
		return "<" + humanize.Percent(minShare)
	}
	return humanize.Percent(share)
}

// nameOfCeiling names a limit in the terms of the user's software. Its basis has the value, except for the clients.
func nameOfCeiling(options option.List, v *results.Variant, c results.Ceiling) string {
	if c.Setting == param.Clients.Name {
		return v.Field(c.Setting).Flag()
	}
	return options.NameOf(c.Setting, v.Config)
}

// timesTable has the estimates that are durations.
func timesTable(run *results.Run) doc.Table {
	return doc.Table{
		Columns: slices.Concat(doc.TextColumns(arithmeticHeading), doc.NumberColumns("time"), doc.TextColumns("")),
		Rows:    calculatedBaseline(run).timeRows(),
	}
}

// timeRows returns the estimates that are durations, each with its name, its time and its basis.
func (v Calculated) timeRows() (rows [][]string) {
	add := func(name string, e results.Estimate) {
		if e.Seconds > 0 {
			rows = append(rows, []string{name, formatEstimate(e), e.Basis})
		}
	}
	if v.Rate() > 0 { // a closed loop has it in the limit of its clients
		add("lowest mean latency", v.MinLatency)
	}
	add("snapshot", v.Snapshot)
	add("retained log", v.RetainedLog)
	add("longest RPC", v.LongestRPC)
	return rows
}

func formatEstimate(e results.Estimate) string { return humanize.Latency(e.Seconds * 1e9) }

// arithmeticNotes says what follows from the tables of the arithmetic. It returns nil if they are empty.
func arithmeticNotes(run *results.Run) []string {
	if len(ceilingsTable(run).Rows)+len(timesTable(run).Rows) == 0 {
		return nil
	}
	notes := xslices.Without([]string{describeOverload(run)}, "")
	a := &run.Experiment.Explanation.Arithmetic
	if a.RetainedLog.Seconds > 0 && a.Snapshot.Seconds > a.RetainedLog.Seconds {
		note := "A snapshot takes longer than the retained log lasts. " +
			"Unless compaction waits for it, the follower may need one snapshot after another."
		if len(a.NeededRetention) > 0 {
			note += " To hold the writes of that time, the log needs at least " +
				run.LabelOfChange(param.Sorted(a.NeededRetention)) + ", which is calculated and not tested."
		}
		notes = append(notes, note)
	}
	// raftkv stands for a transport of the user's own. A library has its own rule, such as a deadline that grows with
	// the size of a snapshot.
	if a.LongestRPC.Seconds > 0 && run.Variants[0].IsRaftkv() {
		notes = append(notes, "If a follower has to catch up, a deadline on the RPCs between your nodes must exceed "+
			formatEstimate(a.LongestRPC)+". raftkv has none, so no trial shows a timeout.")
	}
	return append(notes, "These estimates are calculated from the settings, and leave out the CPU.")
}

// describeOverload says what hardware the rate of the baseline needs, or returns "" if it has that.
func describeOverload(run *results.Run) string {
	v := calculatedBaseline(run)
	var needs []string
	for _, c := range v.Overloads(v.Rate()) {
		needs = append(needs, humanize.Bandwidth(v.Field(c.Setting).Mean()*v.Rate()/c.OpsPerS)+" of "+c.Setting)
	}
	if len(needs) == 0 {
		return ""
	}
	return "By arithmetic, the hardware is overloaded: this load needs at least " + humanize.List(needs) + "."
}

// describeGaps says where the simulated baseline is far slower than its arithmetic. Each sentence stands without the
// tables, which a terminal may have shown long before.
func describeGaps(r *report.Report) []string {
	const decides = ". The simulation decides."
	a := &r.Run.Experiment.Explanation.Arithmetic
	baseline := &r.Summary.Variants[0]
	isStopped := func(t *results.Trial) bool { return t.Stopped }
	if !baseline.Worked() || slices.ContainsFunc(r.Run.TrialsOf(baseline.Variant.ID, results.TrialMeasured), isStopped) {
		return nil
	}

	var gaps []string
	ceiling, _ := a.MaxThroughput()
	throughput := baseline.Metrics[results.MetricThroughput]
	// Otherwise the throughput is what the user has asked for.
	isSaturated := baseline.Variant.Rate() == 0 || baseline.Overloaded && !baseline.OutOfClients
	if isSaturated && throughput.Center > 0 && throughput.Center < minAgreement*ceiling {
		name := nameOfCeiling(results.OptionsOf(r.Run.Presets), &r.Run.Variants[0], a.Ceilings[0])
		gaps = append(gaps, fmt.Sprintf("The baseline reaches only %s of the %s ops/s that %s allows by arithmetic",
			formatShare(throughput.Center/ceiling), humanize.Count(ceiling), name)+decides)
	}
	catchUp := baseline.Metrics[results.MetricCatchUp]
	needsSnapshot := param.Events.Of(baseline.Variant.Config).SendsAllKeys()
	if needsSnapshot && a.Snapshot.Seconds > 0 && a.Snapshot.Seconds < minAgreement*catchUp.Center {
		gaps = append(gaps, fmt.Sprintf("The baseline's catch-up takes %s, but a snapshot only %s by arithmetic",
			phrase.Estimate(results.MetricByKey(results.MetricCatchUp), catchUp), formatEstimate(a.Snapshot))+decides)
	}
	return gaps
}
