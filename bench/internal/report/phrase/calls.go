package phrase

import (
	"cmp"
	"slices"

	"raftlab/bench/internal/results"
)

// CallMode has the words for one value of the calls setting.
type CallMode struct {
	Value       string // of the setting
	Tag         string // for a column that is headed "client", and for a chart
	Noun        string // completes "with ..."
	Description string // for a legend
}

// CallModes lists the values of the calls setting. What a stock gRPC client achieves comes first.
var CallModes = []CallMode{
	{
		Value:       results.CallsUnary,
		Tag:         "grpc-go",
		Noun:        "unary RPCs (grpc-go client)",
		Description: "unary RPCs from a stock grpc-go client, which uses more CPU than the raw one",
	},
	{
		Value:       results.CallsUnaryRaw,
		Tag:         "raw HTTP/2",
		Noun:        "unary RPCs (raw HTTP/2 client)",
		Description: "unary RPCs from the load generator's own HTTP/2 client",
	},
	{
		Value: results.CallsBatched,
		Tag:   "batching",
		Noun:  "client-side batching",
		Description: "client-side batching, as in raftlab's Go client; " +
			"your own service needs a streaming or batch RPC for it",
	},
}

// Calls returns the words for a value of the calls setting. All are empty for an unknown value.
func Calls(value string) CallMode {
	i := slices.IndexFunc(CallModes, func(m CallMode) bool { return m.Value == value })
	if i < 0 {
		return CallMode{}
	}
	return CallModes[i]
}

// Stack names the client and the server that some variants of raftkv share, as in "raw HTTP/2 client,
// inline server". It omits either if it differs between them or is unknown.
func Stack(variants ...*results.Variant) string {
	shared := func(name string) string {
		differs := func(v *results.Variant) bool { return v.LeaderSetting(name) != variants[0].LeaderSetting(name) }
		if len(variants) == 0 || slices.ContainsFunc(variants, differs) {
			return ""
		}
		return variants[0].LeaderSetting(name)
	}
	// Up to version 0.2.0, Raft messages could bypass grpc-go.
	bypassesGRPC := slices.ContainsFunc(variants, func(v *results.Variant) bool {
		return cmp.Or(v.Config["peer-fast-path"], "off") != "off"
	})

	calls := Calls(shared("calls"))
	server := shared("grpc-server")
	if calls.Value == results.CallsUnary && server == "grpc-go" && !bypassesGRPC {
		return "grpc-go from end to end"
	}
	var parts []string
	if calls.Tag != "" {
		parts = append(parts, calls.Tag+" client")
	}
	if server != "" {
		parts = append(parts, server+" server")
	}
	return Join(", ", parts...)
}
