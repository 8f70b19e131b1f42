// Package target defines the interface between raftbench and a key-value store that you want to
// benchmark.
//
// Describe the store as a [System] and pass it to raftbench.Main. It is then available as
// --target NAME:
//
//	func main() {
//		raftbench.Main(target.System{Name: "mystore", Start: start, Connect: connect})
//	}
//
// raftbench starts a fresh cluster on this machine for each trial, measures its puts and gets, and
// compares its settings. Emulated links and disks, events and --endpoints are only for raftkv.
//
// docs/libraries.md shows how to add a store. The module bench/stores has complete implementations for
// etcd, NATS, hashicorp/raft and dragonboat.
package target
