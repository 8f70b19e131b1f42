package capture

import (
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/recording"
)

// CountAppends says how the writes of a recording were batched and split.
func CountAppends(r *recording.Recording) results.Appends {
	type link struct{ from, to uint64 }
	type progress struct{ chunks, writes int }
	current := map[link]progress{} // of the append that is being sent

	var a results.Appends
	for _, m := range r.Messages {
		if m.Type != recording.TypeAppend || m.Entries == 0 || m.Dropped || m.ExceededLimit > 0 {
			continue
		}
		if m.Paced {
			a.MaxPacedChunks = max(a.MaxPacedChunks, m.Chunks)
			continue
		}
		p := progress{chunks: 1, writes: m.Writes}
		if earlier := current[link{m.From, m.To}]; m.Chunk > 1 {
			p.chunks += earlier.chunks
			p.writes += earlier.writes
		}
		current[link{m.From, m.To}] = p

		chunks := max(1, m.Chunks)
		a.MaxChunks = max(a.MaxChunks, chunks)
		if p.chunks == chunks {
			a.Count++
			a.Writes += p.writes
			a.Chunks += chunks
		}
	}
	return a
}
