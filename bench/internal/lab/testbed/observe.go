package testbed

import (
	"context"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

// ObserveProgress is like Observe, but may leave out everything but the node's position in the log
// and its counters. That makes it cheap enough for raftkv to call it several times a second.
func (b *Testbed) ObserveProgress(ctx context.Context, n *cluster.Node) (*driver.Observation, error) {
	if !b.IsInstrumented {
		return b.Observe(ctx, n)
	}
	return Progress(b.Nodes.Status(ctx, n))
}

// Progress converts the result of a status request to raftkv into that of [Testbed.ObserveProgress].
func Progress(st *clusterv1.StatusResponse, err error) (*driver.Observation, error) {
	if err != nil {
		return nil, err
	}
	return driver.ObservationOf(st), nil
}

// notePrefix begins the lines that the lab adds to the logs of the nodes.
const notePrefix = "raftbench: "

// Note adds a line to the logs of the nodes. It is safe for concurrent use.
func (b *Testbed) Note(line string) {
	if b.NoteInSharedLog != nil {
		b.NoteInSharedLog(line)
	}
	for _, n := range b.Nodes.Nodes() {
		n.AddOutput(notePrefix + line)
	}
}

// CheckCrashes returns the error of a server that has exited without being killed, or nil.
func (b *Testbed) CheckCrashes() error {
	for _, n := range b.Nodes.AllNodes() {
		if n.Crashed() {
			return n.ExitError()
		}
	}
	return nil
}
