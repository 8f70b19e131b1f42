// Package subprocess provides the operating system plumbing for the servers and tools that raftbench
// runs as child processes: their environment, their process trees and the tail of their logs.
//
// A server may hide behind a launcher script or fork workers, so [Tree] and [SignalTree] treat a
// process, its process group and its descendants as one unit.
package subprocess
