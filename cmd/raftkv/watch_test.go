package main

import (
	"bufio"
	"context"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/clienttest"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// An alert is printed once, when two consecutive polls agree on it, and so is its resolution.
func TestWatchReportsChanges(t *testing.T) {
	response := func(leader, term, match uint64, problem string) *clusterv1.StatusResponse {
		return &clusterv1.StatusResponse{
			NodeId: leader, ClusterId: 1, LeaderId: leader, Term: term, LogLastIndex: 10,
			Membership: &kvv1.Membership{Voters: []uint64{1, 2}, Nodes: []*kvv1.Member{{Id: 1}, {Id: 2}}},
			Progress:   []*clusterv1.PeerProgress{{Id: 3 - leader, MatchIndex: match, RecentActive: true}},
			Transport: []*clusterv1.PeerTransport{
				{Id: 3 - leader, Problem: problem, Counters: map[string]uint64{"snapshots_sent": match / 10}},
			},
		}
	}
	w := newWatcher()
	for i, step := range []struct {
		st   *clusterv1.StatusResponse
		runs bool // node 2
		want string
	}{
		{response(1, 7, 10, ""), true, "node 1 is the leader in term 7, voters 1,2; learners none"},
		{response(1, 7, 9, "connection refused"), false, ""},
		{response(1, 7, 9, "connection refused"), false, "node 2 is behind, node 2 is unreachable"},
		{response(1, 7, 9, "message too large: 2 bytes"), true, ""},
		{
			response(1, 7, 9, "message too large: 3 bytes"), true,
			"! node 2: message too large: 3 bytes, node 2 is reachable again",
		},
		{response(1, 7, 10, ""), true, "node 2 received a snapshot"},
		{response(1, 7, 10, ""), true, "node 2 caught up, resolved: node 2: replication is stalled"},
		{nil, false, "no node responds"},
		{nil, false, ""},
		{response(2, 8, 0, ""), true, "node 2 is the leader in term 8"}, // it has not heard from the other yet
		{response(2, 8, 10, ""), true, "node 1 received a snapshot"},
	} {
		running := statuses{1: {}}
		if step.runs {
			running[2] = &clusterv1.StatusResponse{}
		}
		got := w.update(step.st, running, nil)
		assert.Equal(t, step.want, strings.Join(got, ", "), "poll %d", i)
	}
}

// The watch survives a leader change and the loss of all nodes, and exits without an error.
func TestWatchSurvivesOutages(t *testing.T) {
	cluster := clienttest.Start(t, 2)
	ctx, interrupt := context.WithCancel(t.Context())
	out, stdout := io.Pipe()
	code := make(chan int, 1)
	go func() {
		args := []string{"cluster", "status", "--watch", "--timeout", "10ms", "--endpoints", cluster.Node(1).Address}
		code <- run(ctx, args, strings.NewReader(""), stdout, io.Discard)
		_ = stdout.Close()
	}()
	lines := bufio.NewScanner(out)
	expectLine := func(want string) {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), want) {
				return
			}
		}
		t.Fatalf("the watch ended without printing %q", want)
	}
	expectLine("node 1 is the leader")
	cluster.SetLeader(2)
	cluster.Node(1).Stop()
	expectLine("node 2 is the leader")
	cluster.Node(2).Stop()
	expectLine("no node responds")
	cluster.Node(2).Restart()
	expectLine("node 2 is the leader")
	interrupt()
	_, _ = io.Copy(io.Discard, out)
	require.Equal(t, exitOK, <-code)
}
