package phrase

import (
	"slices"

	"raftlab/bench/internal/results/param"
)

// CallMode has the words for one value of the calls setting.
type CallMode struct {
	Value       string // of the setting
	Noun        string // completes "with ..."
	Description string // for a legend
}

// CallModes lists the values of the calls setting. What a stock gRPC client achieves comes first.
var CallModes = []CallMode{
	{
		Value:       param.CallsUnary.Value,
		Noun:        "unary RPCs",
		Description: "one unary RPC per operation, as in a typical gRPC service",
	},
	{
		Value: param.CallsBatched.Value,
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
