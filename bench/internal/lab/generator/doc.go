// Package generator runs the load generator as a gRPC service, so that the load can come from another
// machine.
//
// A [Task] describes a unit of work, such as a measurement or a preload. [Task.Run] executes it in
// this process. A [Client] sends it to a `raftbench generator` process, which runs [Serve].
package generator
