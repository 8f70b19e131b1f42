// Command rivals is raftbench with the stores and Raft libraries that a user would pick instead of
// raftlab. `make compare` builds it with their servers.
package main

import (
	"raftlab/bench/raftbench"
	"raftlab/bench/stores/options"
	"raftlab/bench/target"
)

func main() {
	raftbench.Main(systems()...)
}

func systems() []target.System {
	store := system("etcd", "etcd 3, by raftkv's load client", etcd{}, options.Default[etcdSettings]())
	store.Observe = new(etcdObserver).observe
	store.DeleteCommand = "etcdctl del --prefix PREFIX --endpoints ENDPOINTS"
	store.SuspendWhenIdle = true // idle nodes take a percent of a core each
	store.Schemes = []string{"http", "https"}
	store.CredentialsHint = etcdCredentials

	jetStream := system("nats", "NATS JetStream KV, by its own client", nats{}, options.Default[natsSettings]())
	jetStream.DeleteCommand = "nats stream purge " + bucketStream + " --subject '" + bucketSubjects + "PREFIX.>'" +
		" --server ENDPOINTS"
	jetStream.Schemes = []string{"nats", "tls"}
	jetStream.CredentialsHint = natsCredentials
	return []target.System{
		store,
		jetStream,
		system("hashicorp", "hashicorp/raft behind a thin gRPC front, by raftkv's load client", library("hashicorp"), options.Default[options.Hashicorp]()),
		system("dragonboat", "dragonboat behind a thin gRPC front, by raftkv's load client", library("dragonboat"), options.Default[options.Dragonboat]()),
	}
}
