package results

// Evidence describes a counter that shows whether a setting had an effect. A setting names such
// counters in its evidence tag, and the first of them explains why there is no advice on it.
type Evidence struct {
	// Observed says what it means that the counter stayed at zero.
	Observed string
	// SizeSetting, if not empty, names the setting whose value a write must reach to raise the counter.
	SizeSetting string
	// NeedsWrites reports that the load has to write, before anything else can make a difference.
	NeedsWrites bool
	// IsRequired reports that no strategy can help a load that leaves the counter at zero.
	IsRequired bool
}

// CounterCompressionSaved is the key in Trial.Counters of the bytes by which compression has reduced
// [CounterWireBytes].
const CounterCompressionSaved = "compression_saved_bytes"

// CounterAttemptTimeouts is the key in Trial.Counters of the operations that took longer than
// attempt-timeout. It is the only counter that comes from the load generator instead of the nodes.
const CounterAttemptTimeouts = "attempt_timeout_reached"

// CounterPacedChunks is the key in Trial.Counters of the entries that hold only a part of a write.
const CounterPacedChunks = "chunk_entries_proposed"

var evidenceByCounter = map[string]Evidence{
	CounterCommands:                {Observed: "nothing was written"},
	CounterReads:                   {Observed: "nothing was read"},
	CounterElections:               {Observed: "there was no election"},
	"snapshot_rate_reached":        {Observed: "no snapshot had to wait"},
	"inflight_read_rounds_reached": {Observed: "no read had to wait for a round in flight"},
	"grpc_window_reached": {
		Observed: "the data in flight never filled the window", SizeSetting: "grpc-window",
	},
	"tcp_buffer_reached": {Observed: "the data in flight never filled the buffer", NeedsWrites: true},
	"chunk_size_reached": {Observed: "no append was split", SizeSetting: "chunk-size", NeedsWrites: true},
	"max_message_size_reached": {
		Observed: "no message reached the limit", NeedsWrites: true,
		SizeSetting: "max-message-size",
	},
	"append_size_reached": {
		Observed: "no append reached the limit", SizeSetting: "append-size", NeedsWrites: true,
	},
	"append_count_reached": {Observed: "no append reached the limit", NeedsWrites: true},
	"batch_size_reached": {
		Observed: "no batch reached the limit", SizeSetting: "batch-size", NeedsWrites: true,
	},
	"batch_count_reached":         {Observed: "no batch reached the limit", NeedsWrites: true},
	"proposals_batched":           {Observed: "writes were proposed one at a time", NeedsWrites: true},
	"entries_packed":              {Observed: "no writes shared an entry", NeedsWrites: true},
	"linger_reached":              {Observed: "every batch filled up in time", NeedsWrites: true},
	"inflight_messages_reached":   {Observed: "no write had to wait for the appends in flight", NeedsWrites: true},
	"inflight_size_reached":       {Observed: "no write had to wait for the bytes in flight", NeedsWrites: true},
	"admission_size_reached":      {Observed: "no request was rejected", NeedsWrites: true},
	"log_retention_reached":       {Observed: "the log never reached the limit", NeedsWrites: true},
	CounterSnapshotsSaved:         {Observed: "no snapshot was saved", NeedsWrites: true},
	CounterSnapshotsTaken:         {Observed: "no follower needed a snapshot", IsRequired: true},
	"appends_blocking_lane":       {Observed: "no append was large enough to hold up a heartbeat", NeedsWrites: true},
	"client_requests_near_limit":  {Observed: "every request was within the limit"},
	"client_calls_beyond_workers": {Observed: "every RPC found an idle worker"},
	"full_write_buffers":          {Observed: "no node filled a write buffer"},
	"gc_cycles":                   {Observed: "no node collected garbage"},
	"gc_cycles_near_limit":        {Observed: "no node collected garbage near the limit"},
	CounterAttemptTimeouts:        {Observed: "no attempt timed out"},
	CounterCompressionSaved:       {Observed: "the messages hardly shrank", NeedsWrites: true},
}

// EvidenceOf describes a counter. It returns the zero value if no setting names the counter first.
func EvidenceOf(counter string) Evidence { return evidenceByCounter[counter] }
