package overview

import (
	"time"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results/param"
)

// The IDs of the parts that other code refers to.
const (
	ThroughputID   = "throughput"
	BatchingID     = "batching"
	AppendSizeID   = "append-size"
	MessageLimitID = "message-limit"
	ChunkingID     = "chunking"
	ChunkSizeID    = "chunk-size"
	MixedSizesID   = "mixed-sizes"
)

// Part is one run of an overview, and the way in which it is presented.
type Part struct {
	// ID is the name of its run directory, and the ID of the section with its table.
	ID string
	// Experiment is the name of a built-in experiment.
	Experiment string
	// RecordedTime is how long it once took with its defaults on two cores. It serves only the ETA.
	RecordedTime time.Duration
	// Pointless says why the user's settings leave the part nothing to show, or returns "". It is nil
	// for a part that suits any settings.
	Pointless func(*experiment.Matrix) string

	title   string
	topic   string                       // labels the part's line in the summary
	present func(*report.Report) finding // nil for the first part, which has several sections and no advice
	// hasOnlyOutcomes is set if the part shows no figures, but only which variants work. Noise cannot change that.
	hasOnlyOutcomes bool
}

// finding is what a part shows of its run. Any field may be empty.
type finding struct {
	setup  string // explains the variants
	tables []doc.Table
	chart  *chart.Chart
	// diagramLabel adds a sequence diagram to the page, whose variants it names as the table does. That suits the
	// parts that a link or a disk limits.
	diagramLabel func(*answer.VariantSummary) string

	advice string // what to use and to avoid
	reason string
	aside  string // related advice that does not come from the run
	// summary is the part's line in the summary. If it is empty, the conclusion of the run takes its place.
	summary string
}

// Parts lists the parts of an overview, in the order in which they are measured and shown.
var Parts = []Part{
	{
		ID: ThroughputID, Experiment: "throughput",
		RecordedTime: 70 * time.Second,
		title:        throughputTitle, topic: "Calls",
	},
	{
		ID: BatchingID, Experiment: "batching-short", Pointless: pointlessBatching,
		RecordedTime: 33 * time.Second,
		title:        "Batching", topic: "Batching", present: presentBatching,
	},
	{
		ID: AppendSizeID, Experiment: "append-size-short", Pointless: pointlessAppendSizes,
		RecordedTime: 25 * time.Second,
		title:        "Append size on a slow disk", topic: "Append size", present: comparing(presentAppendSizes),
	},
	{
		ID: ChunkingID, Experiment: "chunking-short", Pointless: pointlessChunking,
		RecordedTime: 7 * time.Second,
		title:        "Messages above the size limit", topic: "Chunking", present: presentChunking, hasOnlyOutcomes: true,
	},
	{
		ID: MessageLimitID, Experiment: "message-limit-short", Pointless: pointlessLimits,
		RecordedTime: 39 * time.Second,
		title:        "Message-size limit", topic: "Size limit", present: comparing(presentLimits),
	},
	{
		ID: ChunkSizeID, Experiment: "chunk-size-short", Pointless: pointlessChunkSizes,
		RecordedTime: 65 * time.Second,
		title:        "Chunk size", topic: "Chunk size", present: comparing(presentChunkSizes),
	},
	{
		ID: MixedSizesID, Experiment: "mixed-sizes-short", Pointless: pointlessMixedSizes,
		RecordedTime: 10 * time.Second,
		title:        "Mixed value sizes", topic: "Mixed sizes", present: comparing(presentMixedSizes),
	},
}

// sections presents the part's run. The page adds any chart and diagram, and a link to the run's own report.
func (p Part) sections(r *report.Report) []doc.Section {
	if p.present == nil {
		return throughputSections(r)
	}
	f := p.present(r)
	blocks := []doc.Block{doc.Paragraph{Text: phrase.Join(" ", describeConditions(r), f.setup), Tone: doc.Soft}}
	blocks = append(blocks, presetCaveats(r)...)
	blocks = append(blocks, f.results()...)
	if f.diagramLabel != nil {
		for _, diagram := range plot.LabeledSequenceDiagrams(r, f.diagramLabel) {
			blocks = append(blocks, doc.InFull(doc.Charts{diagram}))
		}
	}
	return []doc.Section{{ID: p.ID, Title: heading(p.title, r), Blocks: append(blocks, doc.InFull(detailsLink(r)))}}
}

// results returns the tables and what follows from them. On the page, a chart stands beside them and replaces
// their bars.
func (f finding) results() []doc.Block {
	var conclusions doc.Conclusions
	if text := phrase.Join(" ", f.advice, f.reason); text != "" {
		conclusions = doc.Conclusions{{Text: text}}
	}
	concluded := func(tables []doc.Table) []doc.Block {
		return append(doc.Blocks(tables), conclusions, doc.Paragraph{Text: f.aside, Tone: doc.Soft})
	}
	if f.chart == nil {
		return concluded(f.tables)
	}
	columns := doc.Columns{Wide: true, Blocks: []doc.Block{
		doc.Section{Blocks: concluded(withoutBars(f.tables))}, doc.Charts{f.chart},
	}}
	return []doc.Block{doc.InBrief(concluded(f.tables)...), doc.InFull(columns)}
}

// summary returns the part's own line for the summary, or "" if its run does not support one.
func (p Part) summary(r *report.Report) string {
	if p.present == nil {
		return summarizeCalls(r)
	}
	return p.present(r).summary
}

// presetCaveats says what became of the presets in one part. The header describes them.
func presetCaveats(r *report.Report) []doc.Block {
	var blocks []doc.Block
	for _, p := range r.Run.Presets {
		if caveats := p.Caveats(); caveats != "" {
			blocks = append(blocks, doc.Paragraph{Text: "Preset " + p.Name + ": " + caveats, Tone: doc.Soft})
		}
	}
	if caveat := r.RecoveryCaveat(); caveat != nil {
		blocks = append(blocks, caveat)
	}
	return blocks
}

// keepsOwnLoad is the reason to skip a part if the user has set one of the conditions on which it
// depends, and otherwise "". full is the experiment that the part abridges.
func keepsOwnLoad(m *experiment.Matrix, full string, conditions ...string) string {
	for _, name := range param.Names(conditions...) {
		if m.IsExplicit(name) {
			return `it has its own conditions; to change ` + name + `, use "raftbench run ` + full + `"`
		}
	}
	return ""
}
