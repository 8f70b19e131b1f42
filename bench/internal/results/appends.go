package results

// Appends summarizes the appends with entries in the recorded stretch of a trial.
type Appends struct {
	// Count is the number of appends that were recorded in full, except for those with a paced chunk.
	Count int `json:"count"`
	// Writes is the number of writes in them, and Chunks the number of gRPC messages that carried them.
	Writes int `json:"writes"`
	Chunks int `json:"chunks"`
	// MaxChunks is the largest number of chunks of any append.
	MaxChunks int `json:"max_chunks"`
	// MaxPacedChunks is the largest number of entries into which chunking=paced has cut a write.
	MaxPacedChunks int `json:"max_paced_chunks,omitempty"`
}

// MeanWrites returns the mean number of writes per append. Count must not be 0.
func (a Appends) MeanWrites() float64 { return float64(a.Writes) / float64(a.Count) }
