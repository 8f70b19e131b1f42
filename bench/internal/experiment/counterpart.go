package experiment

import "strings"

// techniques says how to get the effect of a setting in another service, where naming a library
// option is not possible or not enough. Each text appears in a table cell.
var techniques = map[string]string{
	"batching":       "batch pending commands into one Raft proposal",
	"chunk-size":     "chunk size for large appends",
	"chunking":       "split large appends into chunks",
	"codec":          "encode values without copying them",
	"compression":    "avoid grpc.UseCompressor unless the link is slow",
	"conns":          "number of connections per client process",
	"gomaxprocs":     "runtime.GOMAXPROCS, if nodes share cores",
	"grpc-server":    "send many operations over one stream",
	"lanes":          "send heartbeats over a separate connection",
	"packing":        "pack many commands into one Raft entry",
	"peer-fast-path": "not in grpc-go; raftkv uses its own HTTP/2 code",
	"peer-transport": "send Raft messages over one stream",
}

// Counterpart returns the equivalent of a setting in other services that use Raft and gRPC: either
// a library option or a technique. It returns "" if there is none.
func Counterpart(setting string) string {
	if technique := techniques[setting]; technique != "" {
		return technique
	}
	s := DefaultSettings()
	field, _ := s.lookup(setting)
	option, _, _ := strings.Cut(field.Source, " (") // drop the port
	option, _, _ = strings.Cut(option, ", ")        // drop the corresponding dial option
	return option
}
