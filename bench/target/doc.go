// Package target defines the interface between raftbench and a key-value store that you want to
// benchmark.
//
// Describe the store as a [System] and pass it to raftbench.Main. It is then available as
// --target NAME, and raftbench starts a fresh cluster for each trial, measures its puts and gets, and
// compares its settings. A store can run in two ways:
//
//	                          System.StartNode           System.Start and System.Connect
//	the nodes are             Go code in this program    any processes
//	topology                  simulated, in-process      multi-process
//	links, disks and events   yes                        no
//	--explain                 yes                        no
//	clients use               direct calls               the store's own protocol
//
// With [System.StartNode], the lab provides a [Host] for each [Node]. That interface is experimental, and may change
// in any release. docs/libraries.md shows how to use it, and bench/stores has complete examples for
// hashicorp/raft and go.etcd.io/raft.
//
// The example below uses [System.Start], as bench/stores/servers does for etcd, NATS, hashicorp/raft and dragonboat.
package target
