package findings

import (
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/results"
)

// messages says how the writes traveled to the followers. A stretch around an event is not typical of its load.
func (m measurement) messages(r *report.Report) doc.Property {
	t := r.RecordedTrial(m.Variant.ID)
	if t == nil || len(t.Events) > 0 {
		return doc.Property{}
	}
	return doc.Property{Name: "Messages", Value: describeAppends(t.Appends)}
}

// describeAppends returns a text such as "1 write per append, in 65 chunks", or "" without any writes.
func describeAppends(a results.Appends) string {
	text := report.WritesPerAppend(a)
	switch chunks := count(uint64(a.MaxChunks), "chunk"); {
	case a.MaxChunks <= 1:
	case a.Writes == 0: // no append fit into the stretch
		text = "an append takes up to " + chunks
	case a.Chunks == a.Count*a.MaxChunks:
		text += ", in " + chunks
	default:
		text += ", in up to " + chunks
	}
	if a.MaxPacedChunks > 0 {
		text = phrase.Join("; ", text, "a paced write takes up to "+count(uint64(a.MaxPacedChunks), "chunk"))
	}
	return text
}
