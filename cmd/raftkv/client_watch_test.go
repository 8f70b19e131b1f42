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

// A trouble is told once, when two answers in a row agree on it, and so is its end.
func TestWatchTellsChanges(t *testing.T) {
	response := func(leader, term, match uint64, problem string) *clusterv1.StatusResponse {
		return &clusterv1.StatusResponse{
			NodeId: leader, ClusterId: 1, LeaderId: leader, Term: term, LogLastIndex: 10,
			Membership: &kvv1.Membership{Voters: []uint64{1, 2}, Nodes: []*kvv1.Member{{Id: 1}, {Id: 2}}},
			Progress:   []*clusterv1.PeerProgress{{Id: 3 - leader, MatchIndex: match, RecentActive: true}},
			Transport:  []*clusterv1.PeerTransport{{Id: 3 - leader, Problem: problem, Counters: map[string]uint64{"snapshots_sent": match / 10}}},
		}
	}
	w := watcher{said: map[string]bool{}}
	for i, step := range []struct {
		st   *clusterv1.StatusResponse
		runs bool // node 2
		want string
	}{
		{response(1, 7, 10, ""), true, "node 1 leads in term 7, voters 1,2; learners none"},
		{response(1, 7, 9, "connection refused"), false, ""},
		{response(1, 7, 9, "connection refused"), false, "node 2 does not answer, node 2 is behind"},
		{response(1, 7, 9, "cannot follow: message 2 > limit 1"), true, ""},
		{response(1, 7, 9, "cannot follow: message 3 > limit 1"), true, "! node 2: cannot follow: message 3 > limit 1, node 2 answers again"},
		{response(1, 7, 10, ""), true, "node 2 got a snapshot"},
		{response(1, 7, 10, ""), true, "node 2 caught up, over: node 2: cannot follow"},
		{nil, false, "no node answers"},
		{nil, false, ""},
		{response(2, 8, 0, ""), true, "node 2 leads in term 8"}, // it has not heard from the other yet
		{response(2, 8, 10, ""), true, "node 1 got a snapshot"},
	} {
		running := statuses{1: {}}
		if step.runs {
			running[2] = &clusterv1.StatusResponse{}
		}
		got := w.changes(step.st, running, nil)
		assert.Equal(t, step.want, strings.Join(got, ", "), "answer %d", i)
	}
}

// The watch outlives all nodes and a change of the leader, and ends without an error.
func TestWatchGoesOn(t *testing.T) {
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
	says := func(want string) {
		t.Helper()
		for lines.Scan() {
			if strings.Contains(lines.Text(), want) {
				return
			}
		}
		t.Fatalf("it ends without saying %q", want)
	}
	says("node 1 leads")
	cluster.SetLeader(2)
	cluster.Node(1).Stop()
	says("node 2 leads")
	cluster.Node(2).Stop()
	says("no node answers")
	cluster.Node(2).Restart()
	says("node 2 leads")
	interrupt()
	_, _ = io.Copy(io.Discard, out)
	require.Equal(t, exitOK, <-code)
}
