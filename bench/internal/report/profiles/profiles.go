package profiles

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"regexp"
	"slices"
	"strings"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
	"raftlab/internal/humanize"
)

var layerNames = map[results.Layer]string{
	results.LayerSyscalls:    "system calls",
	results.LayerScheduler:   "goroutine scheduling",
	results.LayerMemory:      "allocation and GC",
	results.LayerGRPC:        "gRPC, HTTP/2 and protobuf",
	results.LayerTLS:         "TLS",
	results.LayerCompression: "compression",
	results.LayerTransport:   "peer transport",
	results.LayerRaft:        "Raft and its log",
	results.LayerStore:       "request handlers and store",
	results.LayerUser:        "your code",
	results.LayerGenerator:   "load generator",
	results.LayerProfiler:    "profiling overhead",
	results.LayerOther:       "other code",
}

func layerName(layer string) string { return cmp.Or(layerNames[results.Layer(layer)], layer) }

// Section says on the page where the leader's CPU time goes. It is empty if the run has no
// profile trials.
func Section(r *report.Report) doc.Section {
	p := r.Summary.Profiles
	if p == nil {
		return doc.Section{}
	}
	section := doc.Section{
		ID:     "profiles",
		Title:  "Where the leader's CPU time goes",
		Detail: doc.Full,
		Blocks: []doc.Block{doc.Note{Severity: doc.Warning, Items: profileWarnings(r)}},
	}
	if len(p.Leaders) == 0 {
		return section
	}
	blocks := slices.Concat(doc.Paragraphs(concludeProfiles(r)...), section.Blocks, flameGraphs(r))
	blocks = append(blocks, layersTable(r))
	if p.Change != nil && len(p.Change.Functions) > 0 {
		blocks = append(blocks, changedFunctionsTable(r))
	}
	commands := doc.Commands{Title: "Open in pprof"}
	for _, leader := range p.Leaders {
		name := profileName(r, leader.Variant)
		blocks = append(blocks, doc.Fold{
			Title: fmt.Sprintf("Top functions of %s (%d samples in %s)",
				name, leader.Samples, humanize.Seconds(math.Round(leader.DurationS))),
			Blocks: []doc.Block{doc.Columns{Wide: true, Blocks: []doc.Block{
				functionsTable("Flat: in the function itself", leader.Flat, p.Unit),
				functionsTable("Cumulative: including callees, without wrappers", leader.Cumulative, p.Unit),
			}}},
		})
		if command := CPUCommand(r, leader.Variant); command != "" {
			commands.Items = append(commands.Items, doc.Command{Purpose: name, Line: command})
		}
	}
	if command := diffCommand(r.Dir, p); command != "" {
		commands.Items = append(commands.Items, doc.Command{Purpose: "difference per " + string(p.Unit), Line: command})
	}
	section.Blocks = append(blocks, commands)
	return section
}

// profileName names a variant by what distinguishes it from the others that were profiled.
func profileName(r *report.Report, id string) string {
	v := r.Variant(id)
	label := r.LabelAmong(v, profiledVariants(r))
	return phrase.InSentence(cmp.Or(label, r.TitleOf(v), "this load"))
}

// profiledVariants returns the variants that have a profile of their leader.
func profiledVariants(r *report.Report) []*answer.VariantSummary {
	var variants []*answer.VariantSummary
	for _, leader := range r.Summary.Profiles.Leaders {
		variants = append(variants, r.Variant(leader.Variant))
	}
	return variants
}

// concludeProfiles says where the first leader's CPU time goes, and what differs in the second.
func concludeProfiles(r *report.Report) []string {
	const maxLayers = 3
	p := r.Summary.Profiles
	first := &p.Leaders[0]
	subject := "the leader"
	if first.Shared {
		subject = "the process"
	}
	var layers []string
	for _, layer := range first.Layers[:min(len(first.Layers), maxLayers)] {
		layers = append(layers, humanize.Percent(layer.Share)+" in "+layerName(layer.Name))
	}
	name := profileName(r, first.Variant)
	if conditions := r.SharedLabel(profiledVariants(r)...); conditions != "" && conditions != name {
		name += " (" + conditions + ")"
	}
	usage := fmt.Sprintf("With %s, %s uses %s of CPU time per %s", name, subject, humanize.Latency(first.CPUNs), p.Unit)
	conclusions := []string{phrase.Join(": ", usage, strings.Join(layers, "; ")) + "."}
	if p.Change == nil {
		return conclusions
	}

	second := &p.Leaders[1]
	text := fmt.Sprintf("With %s, it uses %s per %s.", profileName(r, second.Variant),
		humanize.Latency(second.CPUNs), p.Unit)
	if i := slices.IndexFunc(p.Change.Layers, func(c answer.CPUChange) bool { return c.ExceedsNoise }); i >= 0 {
		c := p.Change.Layers[i]
		text += fmt.Sprintf(" The largest change is %s in %s.", formatCPUChange(c.DeltaNs(), first.CPUNs), layerName(c.Name))
	} else {
		text += " No layer changed by more than the sampling noise."
	}
	return append(conclusions, text)
}

// profileWarnings lists the profiles that are missing, too short, or cover more than the leader.
func profileWarnings(r *report.Report) []string {
	p := r.Summary.Profiles
	var warnings []string
	for _, missing := range p.Missing {
		warnings = append(warnings,
			fmt.Sprintf("There is no CPU profile of the leader for %s: %s.", profileName(r, missing.Variant), missing.Reason))
	}
	for _, leader := range p.Leaders {
		name := profileName(r, leader.Variant)
		if leader.FewSamples {
			const margin = 1.2
			needed := math.Ceil(margin * leader.DurationS * results.MinProfileSamples / float64(leader.Samples))
			flag := "--profile-duration"
			if len(r.Run.TrialsOf(leader.Variant, results.TrialProfile)) == 0 { // it covers a measured window
				flag = "--duration"
			}
			warnings = append(warnings, fmt.Sprintf(
				"The profile of %s has only %s, so small shares are mostly noise; use %s %.0fs for %d.",
				name, humanize.Plural(int(leader.Samples), "sample"), flag, needed, results.MinProfileSamples))
		}
		if leader.Shared {
			warnings = append(warnings, fmt.Sprintf(
				"The profile of %s covers one process with all nodes and the load generator, not only the leader.", name))
		}
	}
	return warnings
}

// layersTable splits the CPU time of the first two leaders by layer. The layers that have too few samples
// for a share of their own have one row together.
func layersTable(r *report.Report) doc.Table {
	p := r.Summary.Profiles
	leaders := p.Leaders[:min(len(p.Leaders), 2)]
	t := doc.Table{Title: "CPU time per " + string(p.Unit) + " by layer", Columns: doc.TextColumns("layer"), Wrap: true}
	rest, total := []string{"remaining layers"}, []string{"total"}
	hasRest := false
	var layers []string
	for _, leader := range leaders {
		t.Columns = append(t.Columns, doc.NumberColumns(profileName(r, leader.Variant), "share")...)
		total = append(total, formatCPUTime(leader.CPUNs, leaders[0].CPUNs), "100%")
		share := unlistedShare(&leader)
		rest = append(rest, formatCPUTime(share*leader.CPUNs, leaders[0].CPUNs), humanize.Percent(share))
		hasRest = hasRest || share > 0
		for _, layer := range leader.Layers {
			if !slices.Contains(layers, layer.Name) {
				layers = append(layers, layer.Name)
			}
		}
	}

	for _, layer := range layers {
		row := []string{layerName(layer)}
		for _, leader := range leaders {
			i := slices.IndexFunc(leader.Layers, func(s answer.CPUShare) bool { return s.Name == layer })
			if i < 0 {
				row = append(row, doc.Missing, doc.Missing)
				continue
			}
			share := leader.Layers[i]
			row = append(row, formatCPUTime(share.CPUNs, leaders[0].CPUNs), humanize.Percent(share.Share))
		}
		if p.Change != nil {
			change := "within noise"
			i := slices.IndexFunc(p.Change.Layers, func(c answer.CPUChange) bool { return c.Name == layer })
			if c := p.Change.Layers[i]; c.ExceedsNoise {
				change = formatCPUChange(c.DeltaNs(), leaders[0].CPUNs)
			}
			row = append(row, change)
		}
		t.AddRow(row...)
	}
	if p.Change != nil {
		t.Columns = append(t.Columns, doc.NumberColumns("change")...)
		rest = append(rest, doc.Missing)
		total = append(total, formatCPUChange(leaders[1].CPUNs-leaders[0].CPUNs, leaders[0].CPUNs))
	}
	if hasRest {
		t.AddRow(rest...)
	}
	t.AddRow(total...)
	return t
}

// unlistedShare returns the share of a profile's samples that none of its Layers has.
func unlistedShare(p *answer.LeaderProfile) float64 {
	samples := float64(p.Samples)
	unlisted := samples
	for _, layer := range p.Layers {
		unlisted -= math.Round(layer.Share * samples)
	}
	return max(0, unlisted) / samples
}

func changedFunctionsTable(r *report.Report) doc.Table {
	p := r.Summary.Profiles
	t := doc.Table{
		Title: "Functions that changed most: CPU time per " + string(p.Unit) + ", including callees",
		Wrap:  true,
		Columns: append(doc.TextColumns("function"),
			doc.NumberColumns(profileName(r, p.Leaders[0].Variant), profileName(r, p.Leaders[1].Variant), "change")...),
	}
	scale := p.Leaders[0].CPUNs
	for _, c := range p.Change.Functions {
		t.AddRow(shortFunctionName(c.Name),
			formatCPUTime(c.BaselineNs, scale), formatCPUTime(c.VariantNs, scale), formatCPUChange(c.DeltaNs(), scale))
	}
	return t
}

func functionsTable(title string, functions []answer.CPUShare, unit results.WorkUnit) doc.Table {
	if len(functions) == 0 {
		return doc.Table{}
	}
	t := doc.Table{
		Title:   title,
		Columns: append(doc.TextColumns("function"), doc.NumberColumns("share", "per "+string(unit))...),
		Wrap:    true,
	}
	for _, f := range functions {
		t.AddRow(shortFunctionName(f.Name), humanize.Percent(f.Share), formatCPUTime(f.CPUNs, functions[0].CPUNs))
	}
	return t
}

// hostInImportPath matches the host at the start of an import path.
var hostInImportPath = regexp.MustCompile(`^(?:github\.com|google\.golang\.org|golang\.org/x|go\.etcd\.io)/`)

// shortFunctionName drops the host from a function's import path, and the type arguments from its name.
// It keeps the rest of the path, because gRPC and raftlab both have a package named transport.
func shortFunctionName(name string) string {
	first := strings.Index(name, "[")
	last := strings.LastIndex(name, "]")
	if 0 <= first && first < last {
		name = name[:first] + "[…]" + name[last+1:]
	}
	return hostInImportPath.ReplaceAllString(name, "")
}

// formatCPUTime formats nanoseconds in the unit that suits scaleNs, so that a table has only one. It
// returns a dash for a function or a layer without samples.
func formatCPUTime(ns, scaleNs float64) string {
	switch {
	case ns == 0:
		return doc.Missing
	case scaleNs >= 1e6:
		return humanize.Number(ns/1e6) + " ms"
	}
	return humanize.Number(ns/1e3) + " µs"
}

// formatCPUChange is like formatCPUTime, with a sign.
func formatCPUChange(ns, scaleNs float64) string {
	if ns > 0 {
		return "+" + formatCPUTime(ns, scaleNs)
	}
	return formatCPUTime(ns, scaleNs)
}

// PerOperation returns the path of a leader's CPU profile that is scaled to one operation, or ""
// if the run directory lacks it.
func PerOperation(r *report.Report, leader *results.CPUProfile) string {
	file := profilePath(r.Dir, leader.Dir, results.PerOperation.ProfileFile())
	if _, err := os.Stat(file); err != nil {
		return ""
	}
	return file
}
