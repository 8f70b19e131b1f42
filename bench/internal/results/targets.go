package results

// Values of the target setting that are built into raftlab. They are defined here so that code that
// only reads a run does not link the servers.
const (
	TargetRaftkv = "raftkv" // a raftkv cluster, over gRPC
	TargetDirect = "direct" // raftkv's nodes, called in process without gRPC
	TargetEcho   = "echo"   // the echo server
	TargetTCP    = "tcp"    // the plain-TCP reference
)

// Values of the calls setting, which selects how the load generator calls raftkv.
const (
	CallsUnaryRaw = "unary-raw" // unary RPCs from raftlab's own HTTP/2 client
	CallsUnary    = "unary"     // unary RPCs from a stock grpc-go client
	CallsBatched  = "batched"   // client-side batching on a stream
)
