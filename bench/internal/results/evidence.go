package results

// Evidence describes a counter that shows whether a setting had an effect. A setting names such
// counters in its evidence tag, and the first of them explains why there is no advice on it.
type Evidence struct {
	// Observed says what it means that the counter stayed at zero.
	Observed string
	// Load says what would make it count, apart from SizeSetting.
	Load string
	// SizeSetting, if not empty, names the setting whose value is a size of values that reaches the limit.
	SizeSetting string
	// NeedsWrites reports that the load has to write, before anything else can make a difference.
	NeedsWrites bool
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
	CounterCommands:         {Observed: "nothing was written", Load: "op=put"},
	CounterReads:            {Observed: "nothing was read", Load: "op=get"},
	CounterElections:        {Observed: "there was no election", Load: "the failover experiment"},
	"snapshot_rate_reached": {Observed: "no snapshot had to wait", Load: "the snapshot experiment"},
	"inflight_read_rounds_reached": {
		Observed: "no read had to wait for a round in flight", Load: "op=get with more clients and a link-delay",
	},
	"grpc_window_reached": {
		Observed: "the data in flight never filled the window", Load: "a link-delay", SizeSetting: "grpc-window",
	},
	"tcp_buffer_reached": {
		Observed: "the data in flight never filled the buffer", Load: "more data on a long link without loss",
		NeedsWrites: true,
	},
	"chunk_size_reached": {
		Observed: "no append was split", SizeSetting: "chunk-size", NeedsWrites: true,
	},
	"max_message_size_reached": {
		Observed: "no message reached the limit", Load: "a larger chunk-size", NeedsWrites: true,
		SizeSetting: "max-message-size",
	},
	"append_size_reached": {
		Observed: "no append reached the limit", Load: "more clients", SizeSetting: "append-size", NeedsWrites: true,
	},
	"append_count_reached": {Observed: "no append reached the limit", Load: "more clients", NeedsWrites: true},
	"batch_size_reached": {
		Observed: "no batch reached the limit", Load: "more clients", SizeSetting: "batch-size", NeedsWrites: true,
	},
	"batch_count_reached": {Observed: "no batch reached the limit", Load: "more clients", NeedsWrites: true},
	"proposals_batched":   {Observed: "writes were proposed one at a time", Load: "more clients", NeedsWrites: true},
	"entries_packed": {
		Observed: "no writes shared an entry", Load: "more clients with small values", NeedsWrites: true,
	},
	"linger_reached": {Observed: "every batch filled up in time", Load: "fewer clients", NeedsWrites: true},
	"inflight_messages_reached": {
		Observed: "no write had to wait for the appends in flight", Load: "more clients and a link-delay", NeedsWrites: true,
	},
	"inflight_size_reached": {
		Observed: "no write had to wait for the bytes in flight", Load: "larger values with more clients", NeedsWrites: true,
	},
	"admission_size_reached": {
		Observed: "no request was rejected", Load: "larger values with more clients", NeedsWrites: true,
	},
	"log_retention_reached": {Observed: "the log never reached the limit", Load: "larger values", NeedsWrites: true},
	CounterSnapshotsSaved: {
		Observed: "no snapshot was saved", Load: "larger values or a longer --duration", NeedsWrites: true,
	},
	"appends_blocking_lane": {
		Observed: "no append was large enough to hold up a heartbeat", Load: "the mixed-sizes experiment", NeedsWrites: true,
	},
	"client_requests_near_limit":  {Observed: "every request was within the limit", Load: "larger values"},
	"client_calls_beyond_workers": {Observed: "every RPC found an idle worker", Load: "more clients with calls=unary"},
	"full_write_buffers":          {Observed: "no node filled a write buffer", Load: "larger values"},
	"gc_cycles":                   {Observed: "no node collected garbage", Load: "a longer --duration"},
	"gc_cycles_near_limit":        {Observed: "no node collected garbage near the limit", Load: "more keys"},
	CounterAttemptTimeouts:        {Observed: "no attempt timed out", Load: "the failover experiment"},
	CounterCompressionSaved: {
		Observed: "the messages hardly shrank", Load: "value-compressibility=0.5 with a link-bandwidth", NeedsWrites: true,
	},
}

// EvidenceOf describes a counter. It returns the zero value if no setting names the counter first.
func EvidenceOf(counter string) Evidence { return evidenceByCounter[counter] }
