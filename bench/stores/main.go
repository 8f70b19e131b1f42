// Command raftbench-stores is raftbench with four additional targets: etcd, NATS JetStream,
// hashicorp/raft and dragonboat.
//
// `make build-stores` builds it together with their servers, and `make compare` benchmarks them
// against raftkv. See docs/libraries.md. It is a separate module, so that raftlab does not depend on any
// of these stores.
package main

import "raftlab/bench/raftbench"

func main() {
	raftbench.Main(etcd.system(), nats.system(), hashicorp.system(), dragonboat.system())
}
