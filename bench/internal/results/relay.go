package results

// Relay describes the relay between the nodes of another store during a trial.
type Relay struct {
	// RoundTripNs is the median time in which a byte went through the relay and back, without jitter
	// and without queueing behind the nodes' traffic. It is 0 if the window was too short to measure
	// it.
	RoundTripNs int64 `json:"round_trip_ns,omitempty"`
	// LinkDelayNs is the one-way delay that the relay was to add.
	LinkDelayNs int64 `json:"link_delay_ns"`
	// OffPath reports that no operation was meant to wait for the relay, as with asynchronous
	// replication.
	OffPath bool `json:"off_path,omitempty"`
	// Bytes is the amount of data that it delivered from one node to another.
	Bytes uint64 `json:"bytes"`
	// BusyS is the time that it spent receiving and sending, in seconds.
	BusyS float64 `json:"busy_s"`
	// Overflows counts how often its own buffers, and not the link, held a sender back.
	Overflows uint64 `json:"overflows,omitempty"`
}

// OverheadNs returns by how much the measured round trip exceeded the configured one.
func (r *Relay) OverheadNs() int64 { return max(0, r.RoundTripNs-2*r.LinkDelayNs) }
