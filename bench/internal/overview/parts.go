package overview

import (
	"time"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/param"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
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
	present func(*report.Report) finding // nil for the first part, which has several sections and no advice
	// showsMessages adds a sequence diagram to the page. It suits the parts that a link or a disk limits.
	showsMessages bool

	// topic labels the part's line in the summary. It is empty if it has none.
	topic string
	// scope says where a sentence of that line about two variants applies. It is nil for everywhere.
	scope func(v, other *results.Variant) string
	// name names the first of them. It is nil for its compared settings.
	name func(v, other *results.Variant) string
}

// finding is what a part shows of its run. Any field may be empty.
type finding struct {
	setup  string // explains the variants
	table  doc.Block
	advice string // what to use and to avoid
	reason string
	aside  string       // related advice that does not come from the run
	chart  *chart.Chart // gets its wording from the other fields
}

// Parts lists the parts of an overview, in the order in which they are measured and shown.
var Parts = []Part{
	{ID: ThroughputID, Experiment: "throughput", RecordedTime: 70 * time.Second, title: throughputTitle},
	{
		ID: BatchingID, Experiment: "batching-short", Pointless: pointlessBatching,
		RecordedTime: 33 * time.Second,
		title:        "Batching", present: presentBatching,
		topic: "Batching",
	},
	{
		ID: AppendSizeID, Experiment: "append-size-short", Pointless: pointlessAppendSizes,
		RecordedTime: 29 * time.Second,
		title:        "Append size on a slow disk", present: comparing(presentAppendSizes), showsMessages: true,
	},
	{
		ID: ChunkingID, Experiment: "chunking-short", Pointless: pointlessChunking,
		RecordedTime: 7 * time.Second,
		title:        "Messages above the size limit", present: presentChunking,
	},
	{
		ID: MessageLimitID, Experiment: "message-limit-short", Pointless: pointlessLimits,
		RecordedTime: 44 * time.Second,
		title:        "Message-size limit", present: comparing(presentLimits), showsMessages: true,
		topic: "Size limit", scope: scopeOfLimit, name: nameLimit,
	},
	{
		ID: ChunkSizeID, Experiment: "chunk-size-short", Pointless: pointlessChunkSizes,
		RecordedTime: 45 * time.Second,
		title:        "Chunk size", present: comparing(presentChunkSizes),
		topic: "Chunk size", scope: nameCodec, name: nameChunkSize,
	},
	{
		ID: MixedSizesID, Experiment: "mixed-sizes-short", Pointless: pointlessMixedSizes,
		RecordedTime: 10 * time.Second,
		title:        "Mixed value sizes", present: comparing(presentMixedSizes), showsMessages: true,
		topic: "Mixed sizes", scope: func(_, _ *results.Variant) string { return "on a slow link" }, name: nameChunking,
	},
}

// sections presents the part's run. The page adds a link to the run's own report.
func (p Part) sections(r *report.Report) []doc.Section {
	if p.present == nil {
		sections := throughputSections(r)
		sections[0].Blocks = append(presetCaveats(r), sections[0].Blocks...)
		return sections
	}
	f := p.present(r)
	blocks := []doc.Block{doc.Paragraph{Text: phrase.Join(" ", describeConditions(r), f.setup), Tone: doc.Soft}}
	blocks = append(blocks, presetCaveats(r)...)
	blocks = append(blocks, f.table)
	if conclusion := phrase.Join(" ", f.advice, f.reason); conclusion != "" {
		blocks = append(blocks, doc.Conclusions{{Text: conclusion}})
	}
	blocks = append(blocks, doc.Paragraph{Text: f.aside, Tone: doc.Soft})
	if p.showsMessages {
		for _, diagram := range plot.SequenceDiagrams(r) {
			blocks = append(blocks, doc.InFull(doc.Charts{diagram}))
		}
	}
	return []doc.Section{{ID: p.ID, Title: heading(p.title, r), Blocks: append(blocks, doc.InFull(detailsLink(r)))}}
}

// presetCaveats says what became of the presets in one part. The header describes them.
func presetCaveats(r *report.Report) []doc.Block {
	var blocks []doc.Block
	for _, p := range r.Run.Presets {
		if caveats := p.Caveats(); caveats != "" {
			blocks = append(blocks, doc.Paragraph{Text: "Preset " + p.Name + ": " + caveats, Tone: doc.Soft})
		}
	}
	return blocks
}

// figure returns the part's chart under its advice, or nil if it has none.
func (p Part) figure(r *report.Report) *chart.Chart {
	if p.present == nil {
		return nil
	}
	f := p.present(r)
	if f.chart != nil {
		f.chart.Title = heading(p.title, r)
		f.chart.Takeaway = f.advice
		f.chart.Caption = phrase.Join(" ", f.reason, describeConditions(r), f.setup)
	}
	return f.chart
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
