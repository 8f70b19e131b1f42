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

// TargetFile identifies the YAML file that described a target. Nothing that reads a run opens it.
type TargetFile struct {
	// Target is the value of the target setting.
	Target string `json:"target"`
	// Path is the absolute path of the file. It is empty for a built-in one.
	Path string `json:"path,omitempty"`
	// SHA256 is the hash of the file's text, in hexadecimal.
	SHA256 string `json:"sha256"`
}
