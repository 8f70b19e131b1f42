package cli

import "slices"

// subjects arranges the settings of both programs in their help.
var subjects = []FlagGroup{
	{Title: "Load", Flags: []string{"clients", "rate", "arrivals", "think-time"}},
	{Title: "Operations", Flags: []string{
		"op", "workload", "read-ratio", "scan-ratio", "insert-ratio", "rmw-ratio",
		"scan-length", "scan-length-distribution",
	}},
	{Title: "Keys and values", Flags: []string{
		"value-size", "large-value-size", "large-value-ratio", "value-compressibility",
		"keys", "key-size", "key-order", "key-distribution",
	}},
	{Title: "Clients", Flags: []string{"calls", "conns", "attempt-timeout"}},
	{Title: "Cluster", Flags: []string{"topology", "nodes", "events", "tls", "target", "server-bin"}},
	{Title: "Identity and ports", Flags: []string{
		"id", "addr", "advertise", "peer-addr", "advertise-peer", "join", "debug-addr", "http-addr",
	}},
	{Title: "TLS", Flags: []string{"tls-cert", "tls-key", "tls-ca", "client-auth", "insecure"}},
	{Title: "Batching", Flags: []string{"batching", "linger", "batch-count", "batch-size", "packing"}},
	{Title: "Chunking and limits", Flags: []string{
		"chunking", "chunk-size", "append-size", "max-message-size", "max-request-size",
	}},
	{Title: "Emulated hardware", Flags: []string{
		"cores", "link-delay", "link-jitter", "link-bandwidth", "link-loss", "tcp-buffer", "nic-bandwidth",
		"client-delay", "disk-delay", "disk-bandwidth",
	}},
	{Title: "Flow control", Flags: []string{"inflight-messages", "inflight-bytes", "grpc-window", "admission-bytes"}},
	{Title: "gRPC transport", Flags: []string{
		"peer-transport", "codec", "compression", "lanes", "grpc-write-buffer", "stream-workers",
	}},
	{Title: "Log and snapshots", Flags: []string{
		"storage", "data-dir", "sync", "log-retention", "snapshot-threshold-size", "snapshot-rate",
	}},
	{Title: "Reads", Flags: []string{"read", "inflight-read-rounds", "scan-pin-time"}},
	{Title: "Elections", Flags: []string{"tick", "election-ticks", "failure-detector"}},
	{Title: "Go runtime", Flags: []string{"memory-limit", "gomaxprocs", "gogc"}},
}

// GroupBySubject returns groups with the given scope for the flags of the named settings. It leaves out
// a setting that has no subject, which [CheckFlagGroups] then reports.
func GroupBySubject(settings []string, scope Scope) []FlagGroup {
	groups := slices.Clone(subjects)
	for i := range groups {
		groups[i].Scope = scope
		groups[i].Flags = slices.DeleteFunc(slices.Clone(groups[i].Flags), func(name string) bool {
			return !slices.Contains(settings, name)
		})
	}
	return groups
}
