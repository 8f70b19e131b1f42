package results

// CaptureResult describes the stretch of a trial in which its messages were recorded.
type CaptureResult struct {
	// Recording is the name of the file with a stretch of the messages, relative to the run directory.
	Recording string `json:"recording,omitempty"`
	// Appends summarizes that stretch.
	Appends Appends `json:"appends,omitzero"`
}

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
