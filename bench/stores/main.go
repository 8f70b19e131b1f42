// Command raftbench-stores is raftbench with three additional targets: NATS JetStream,
// hashicorp/raft and dragonboat.
//
// `make build-stores` builds it together with their servers and that of etcd, and `make compare`
// benchmarks all four against raftkv. See docs/stores.md. It is a separate module, so that raftlab
// does not depend on any of these stores.
package main

import (
	"raftlab/bench/raftbench"
	"raftlab/bench/stores/internal/options"
	"raftlab/bench/target"
)

func main() {
	raftbench.Main(systems()...)
}

func systems() []target.System {
	natsSystem := newSystem("nats", "NATS JetStream KV, called with nats.go", nats{}, options.Default[natsSettings]())
	natsSystem.DeleteCommand = "nats stream purge " + bucketStream + " --subject '" + bucketSubjects + "PREFIX.>'" +
		" --server ENDPOINTS"
	natsSystem.Schemes = []string{"nats", "tls"}
	natsSystem.CredentialsHint = natsCredentialsHint
	natsSystem.SupportsRelay = true

	const libraryUsage = " behind a minimal gRPC server, called with grpc-go"
	return []target.System{
		natsSystem,
		newSystem("hashicorp", "hashicorp/raft"+libraryUsage, library("hashicorp"), options.Default[options.Hashicorp]()),
		newSystem("dragonboat", "dragonboat"+libraryUsage, library("dragonboat"), options.Default[options.Dragonboat]()),
	}
}
