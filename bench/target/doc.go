// Package target defines the interface between raftbench and a key-value store that you want to
// benchmark.
//
// Describe the store as a [System] and pass it to raftbench.Main. Every experiment and report then
// works with --set target=NAME:
//
//	func main() {
//		raftbench.Main(target.System{Name: "mystore", Connect: connect})
//	}
//
// Only Name and Connect are required. Connect returns a [Client], which is enough to benchmark a
// store that is already running at --endpoints. With Start, raftbench also launches a fresh cluster
// for each trial, compares its settings and injects faults. With Observe, the report includes the
// store's own metrics.
//
// A Client opts in to further features by implementing [StaleGetter], [Scanner], [Deleter],
// [TextClient] or [NoteReporter].
//
// For a tutorial, see docs/stores.md. The module bench/stores has complete implementations for
// NATS, hashicorp/raft and dragonboat.
package target
