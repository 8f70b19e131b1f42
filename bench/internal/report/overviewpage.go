package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// keyResults returns the results that the page of an overview leads with, each under its heading.
func (o *Overview) keyResults() []doc.Property {
	var all []doc.Property
	if r := o.Throughput; r != nil {
		if v := r.featuredVariant(); v != nil {
			all = append(all,
				doc.Property{Name: "Throughput", Value: r.concludeThroughput(v)},
				doc.Property{Name: "Latency", Value: r.concludeLatency(v)},
			)
		}
	}
	if r := o.ChunkSize; r != nil {
		all = append(all, doc.Property{Name: "Chunk size", Value: strings.Join(r.curvesTable().Notes, " ")})
	}
	if total, layers := o.leaderCPU(); total != "" {
		text := fmt.Sprintf("%s per put, under the load of the section Settings: %s.", total, layers)
		all = append(all, doc.Property{Name: "Leader CPU", Value: text})
	}
	return slices.DeleteFunc(all, func(result doc.Property) bool { return result.Value == "" })
}

// concludeThroughput gives the throughput of the featured variant, and of those that are compared
// with it. It leaves out the in-process topology, which nobody would deploy.
func (r *Report) concludeThroughput(featured *analysis.VariantSummary) string {
	rateOf := func(v *analysis.VariantSummary) string {
		return humanize.Count(v.Metrics[results.MetricThroughput].Center)
	}
	var others []string
	for _, v := range r.workingVariants() {
		config := v.Variant.Config
		switch {
		case v.Variant.BaselineID != featured.Variant.ID, config["topology"] == cluster.InProcess:
		case config["storage"] != featured.Variant.Config["storage"]:
			others = slices.Insert(others, 0, rateOf(v)+" with a WAL and fsync")
		default:
			others = append(others, rateOf(v)+" with "+clientPhrases[config["calls"]])
		}
	}
	config := featured.Variant.Config
	text := fmt.Sprintf(
		"%s %ss/s from %s (%s, raftkv's own gRPC server), with the log in memory, which is not durable.",
		rateOf(featured), config["op"], humanize.Plural(clientsOf(featured), "client"), clientPhrases[config["calls"]])
	if len(others) > 0 {
		text += " The same load reaches " + humanize.List(others) + "."
	}
	return text
}

// concludeLatency gives the percentiles of the featured variant, and the single-client latency.
func (r *Report) concludeLatency(featured *analysis.VariantSummary) string {
	describe := func(v *analysis.VariantSummary) string {
		var percentiles []string
		for _, metric := range []string{results.MetricP50, results.MetricP99, results.MetricP999} {
			if ms := formatMilliseconds(v, metric); ms != doc.Missing && ms != "failed" {
				percentiles = append(percentiles, columnOf(metric).Name+" "+ms+" ms")
			}
		}
		if len(percentiles) == 0 {
			return ""
		}
		return fmt.Sprintf("With %s: %s.", humanize.Plural(clientsOf(v), "client"), strings.Join(percentiles, ", "))
	}
	text := describe(featured)
	for _, v := range r.workingVariants() {
		if v != featured && clientsOf(v) == 1 {
			return phrase.Join(" ", text, describe(v))
		}
	}
	return text
}

// shortLayerNames has the layers whose own name is unclear or not spelled as in prose.
var shortLayerNames = map[results.Layer]string{
	results.LayerScheduler: "Go scheduler",
	results.LayerMemory:    "malloc and GC",
	results.LayerGRPC:      "gRPC",
	results.LayerRaft:      "Raft",
}

// leaderCPU returns the leader's CPU time per operation with the default settings, and a list of the
// layers that take most of it. Both are empty without such a profile.
func (o *Overview) leaderCPU() (total, byLayer string) {
	if o.Settings == nil || o.Settings.LeaderProfileDir() == "" {
		return "", ""
	}
	leader := &o.Settings.Summary.Profiles.Leaders[0]
	if !o.Settings.Variant(leader.Variant).Variant.Baseline { // the baseline's profile trial has failed
		return "", ""
	}
	const maxLayers = 6
	var layers []string
	for _, layer := range leader.Layers[:min(len(leader.Layers), maxLayers)] {
		name := cmp.Or(shortLayerNames[results.Layer(layer.Name)], layer.Name)
		layers = append(layers, fmt.Sprintf("%s %.0f%%", name, 100*layer.Share))
	}
	byLayer = strings.Join(layers, ", ")
	if leader.FewSamples {
		byLayer += fmt.Sprintf(" (only %d samples)", leader.Samples)
	}
	return humanize.Latency(leader.CPUNs), byLayer
}

// chunkSections returns the sections of the run's curves, under titles that a newcomer can read.
func (r *Report) chunkSections() []doc.Section {
	sections := r.curveSections(false)
	for i := range r.Summary.Curves {
		c := &r.Summary.Curves[i]
		if j := slices.IndexFunc(sections, func(s doc.Section) bool { return s.Title == r.curveTitle(c) }); j >= 0 {
			name, conditions := describeTransfer(&r.Variant(c.Points[0].Variant).Variant)
			sections[j].Title = fmt.Sprintf("Chunk size, %s: %s", name, conditions)
		}
	}
	return sections
}

// profileSections returns the profiles of small values, and then those of large ones.
func (o *Overview) profileSections() []doc.Section {
	var sections []doc.Section
	add := func(r *Report, subject string) {
		if r == nil {
			return
		}
		if section := profilesSection(r); section.Title != "" {
			section.Title += " with " + subject
			sections = append(sections, section)
		}
	}
	add(o.Settings, "small values")
	if r := o.ChunkSize; r != nil && r.LeaderProfileDir() != "" {
		name, _ := describeTransfer(&r.Variant(r.Summary.Profiles.Leaders[0].Variant).Variant)
		add(r, "large values, "+name)
	} else {
		add(r, "large values")
	}
	return sections
}

// settingsLegend explains each setting that the run changes.
func (r *Report) settingsLegend() []doc.Property {
	var legend []doc.Property
	defaults := experiment.DefaultSettings(r.Targets)
	for _, s := range defaults.All() {
		if slices.Contains(r.VaryingAxes(), s.Name) {
			legend = append(legend, doc.Property{Name: s.Name, Value: s.Usage})
		}
	}
	return legend
}

// cpuNote says how much of the CPU the load generator and other programs took.
func (o *Overview) cpuNote() string {
	note, _ := cpuNote(o.Reports())
	return note
}
