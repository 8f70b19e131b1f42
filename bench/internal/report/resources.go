package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/results"
)

const (
	// minUtilizationSpread is the difference in utilization from which variants get a row each.
	minUtilizationSpread = 0.1
	// minGroupCommitRatio is the ratio of their writes per fsync from which they do.
	minGroupCommitRatio = 1.25
	// maxResourceRows limits these rows in the brief report, over all runs.
	maxResourceRows = 10
)

// resourcesSection shows on the page how busy the resources were, and which limits were hit.
func resourcesSection(r *Report) doc.Section {
	variants := WorkingVariants(r)
	var block doc.Block = Resources(variants...)
	if differInResources(variants) {
		block = resourcesTable(r, variants)
	}
	return doc.Section{ID: "resources", Title: "Resources", Detail: doc.Full, Blocks: []doc.Block{block}}
}

// briefResourcesSection is the resourcesSection of one of numRuns runs in the brief report.
func briefResourcesSection(r *Report, numRuns int) doc.Section {
	return doc.Section{Detail: doc.Brief, Blocks: briefResources(r, maxResourceRows/numRuns)}
}

// briefResources gives variants that differ a row each, and summarizes what the terminal has no room for.
func briefResources(r *Report, maxRows int) []doc.Block {
	variants := WorkingVariants(r)
	if len(variants) <= maxRows && differInResources(variants) {
		if t := resourcesTable(r, variants); t.FitsTerminal() {
			return []doc.Block{t}
		}
		if t := utilizationTable(r, variants); t.FitsTerminal() && len(t.Columns) > 1 {
			return []doc.Block{t, alignedLines(limitsHit(variants))}
		}
	}
	return []doc.Block{Resources(variants...)}
}

// utilizationTable has a row for each variant, a column for each kind of resource, and one for the
// writes per fsync if there were any.
func utilizationTable(r *Report, variants []*analysis.VariantSummary) doc.Table {
	kinds := utilizationByKind(variants)
	t := doc.Table{Columns: doc.TextColumns("Utilization")}
	for _, ofKind := range kinds {
		t.Columns = append(t.Columns, doc.NumberColumns(resourceName(ofKind))...)
	}
	for i, label := range r.Labels(variants) {
		row := []string{label}
		for _, ofKind := range kinds {
			row = append(row, formatBusy(variants[i].Utilization.Of(ofKind[0].Kind)))
		}
		t.AddRow(row...)
	}
	if len(writesPerFsync(variants...)) > 0 {
		t.Columns = append(t.Columns, doc.NumberColumns(results.MetricWritesPerFsync)...)
		for i, v := range variants {
			t.Rows[i] = append(t.Rows[i], formatWritesPerFsync(writesPerFsync(v)))
		}
	}
	return t
}

// resourcesTable is the utilizationTable with a column for the limits that were hit, if any were.
func resourcesTable(r *Report, variants []*analysis.VariantSummary) doc.Table {
	t := utilizationTable(r, variants)
	if len(countVariantsByLimit(variants)) == 0 {
		return t
	}
	t.Columns = append(t.Columns, doc.TextColumns("limits hit")...)
	for i, v := range variants {
		t.Rows[i] = append(t.Rows[i], cmp.Or(formatLimitsHit(v), doc.Missing))
	}
	return t
}

// differInResources reports whether one summary would hide a difference between variants.
func differInResources(variants []*analysis.VariantSummary) bool {
	for _, ofKind := range utilizationByKind(variants) {
		if len(ofKind) < len(variants) || ofKind[0].Busy-ofKind[len(ofKind)-1].Busy >= minUtilizationSpread {
			return true
		}
	}
	for _, n := range countVariantsByLimit(variants) {
		if n < len(variants) {
			return true
		}
	}
	writes := writesPerFsync(variants...)
	if len(writes) == 0 {
		return false
	}
	return len(writes) < len(variants) || slices.Max(writes) >= minGroupCommitRatio*slices.Min(writes)
}

// Resources summarizes some variants in up to three lines: the utilization of their resources, their
// writes per fsync, and the limits that they hit.
func Resources(variants ...*analysis.VariantSummary) doc.Properties {
	var parts []string
	for _, ofKind := range utilizationByKind(variants) {
		parts = append(parts, resourceName(ofKind)+" "+formatBusy(ofKind)+inSomeVariants(len(ofKind), len(variants)))
	}
	utilization := doc.Property{Name: "Utilization", Value: strings.Join(parts, ", ")}
	return alignedLines(utilization, groupCommit(variants), limitsHit(variants))
}

func groupCommit(variants []*analysis.VariantSummary) doc.Property {
	writes := writesPerFsync(variants...)
	if len(writes) == 0 {
		return doc.Property{}
	}
	count := formatWritesPerFsync(writes)
	unit := " writes per fsync"
	if count == "1" {
		unit = " write per fsync"
	}
	return doc.Property{Name: "WAL", Value: count + unit + inSomeVariants(len(writes), len(variants))}
}

// writesPerFsync returns the value of each variant that has one.
func writesPerFsync(variants ...*analysis.VariantSummary) []float64 {
	var writes []float64
	for _, v := range variants {
		if e, ok := Stated(v, results.MetricWritesPerFsync); ok {
			writes = append(writes, e.Center)
		}
	}
	return writes
}

func formatWritesPerFsync(writes []float64) string {
	if len(writes) == 0 {
		return doc.Missing
	}
	return formatSpan(writes, humanize.Number)
}

func limitsHit(variants []*analysis.VariantSummary) doc.Property {
	return doc.Property{Name: "Limits hit", Value: formatLimitsHit(variants...)}
}

// alignedLines has a line for each item that has a value.
func alignedLines(items ...doc.Property) doc.Properties {
	items = slices.DeleteFunc(items, func(p doc.Property) bool { return p.Value == "" })
	return doc.Properties{Layout: doc.Aligned, Items: items}
}

func utilizationByKind(variants []*analysis.VariantSummary) []results.Utilizations {
	var all results.Utilizations
	for _, v := range variants {
		all = append(all, v.Utilization...)
	}
	return all.ByKind()
}

// resourceName names what one or more utilizations of the same kind are about.
func resourceName(ofKind results.Utilizations) string {
	first := ofKind[0].Resource
	kind := strings.ReplaceAll(string(first.Kind), "_", " ")
	if first.Kind == results.ResourceNodeCPU {
		kind = "CPU"
	}
	switch {
	case first.Kind == results.ResourceCPU:
		return "CPU"
	case first.Kind == results.ResourceGeneratorCPU:
		return "load generator's CPU"
	case slices.ContainsFunc(ofKind, func(u results.Utilization) bool { return u.Resource != first }):
		return "busiest " + kind
	case first.Peer != 0:
		return fmt.Sprintf("%s %d→%d", kind, first.Node, first.Peer)
	}
	return fmt.Sprintf("%s of node %d", kind, first.Node)
}

// formatBusy formats the range of some utilizations, of which the first is the highest.
func formatBusy(ofKind results.Utilizations) string {
	if len(ofKind) == 0 {
		return doc.Missing
	}
	highest := fmt.Sprintf("%.0f", 100*ofKind[0].Busy)
	lowest := fmt.Sprintf("%.0f", 100*ofKind[len(ofKind)-1].Busy)
	if lowest == highest {
		return highest + "%"
	}
	return lowest + "–" + highest + "%"
}

// formatLimitsHit lists the limits that any of the variants hit. For a single one, it says how often.
func formatLimitsHit(variants ...*analysis.VariantSummary) string {
	counts := countVariantsByLimit(variants)
	var parts []string
	for _, name := range slices.Sorted(maps.Keys(counts)) {
		switch times := variants[0].LimitsHit[name]; {
		case len(variants) > 1:
			parts = append(parts, name+inSomeVariants(counts[name], len(variants)))
		case times == 1:
			parts = append(parts, name+" (once)")
		default:
			parts = append(parts, fmt.Sprintf("%s (%s times)", name, humanize.Integer(times)))
		}
	}
	return strings.Join(parts, ", ")
}

func countVariantsByLimit(variants []*analysis.VariantSummary) map[string]int {
	counts := map[string]int{}
	for _, v := range variants {
		for name := range v.LimitsHit {
			counts[name]++
		}
	}
	return counts
}

// inSomeVariants qualifies a figure that only n of all variants have.
func inSomeVariants(n, all int) string {
	if n == all {
		return ""
	}
	return fmt.Sprintf(" (%d of %d variants)", n, all)
}
