// Command raftbench-stores is raftbench with five additional targets: etcd, NATS JetStream,
// hashicorp/raft, dragonboat, and a plain service on etcd's Raft library.
//
// `make build-stores` builds it together with their servers, and `make compare` benchmarks them
// against raftkv. See docs/libraries.md. It is a separate module, so that raftlab does not depend on any
// of these stores.
package main

import (
	"raftlab/bench/raftbench"
	"raftlab/bench/stores/etcdraft"
	"raftlab/bench/target"
)

func main() { raftbench.Main(systems()...) }

func systems() []target.System {
	return []target.System{etcd.system(), nats.system(), hashicorpSystem(), dragonboat.system(), etcdraft.System()}
}
