// Package remote drives a target with load, in this process or from another.
//
// [Task.Run] runs a task in this process. [Remote] runs it in a process of `raftbench generator`, which
// serves one TCP address ([Serve]).
package remote
