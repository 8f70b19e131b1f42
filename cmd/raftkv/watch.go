package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

const watchInterval = 200 * time.Millisecond

// watch polls the cluster's status and prints each change until ctx is done. It fails only if no
// node responds to the first poll, or if the output can't be written.
func (s *invocation) watch(ctx context.Context) error {
	w := newWatcher()
	for ctx.Err() == nil {
		var running statuses
		var problems []problem
		st, err := s.FirstStatus(ctx, w.addresses(s.opts.endpoints)...)
		if st != nil {
			st, running, problems = s.collectStatuses(ctx, st)
		}
		if ctx.Err() != nil {
			break // the responses are incomplete
		}
		if st == nil && w.previous == nil {
			return err
		}
		for _, line := range w.update(st, running, problems) {
			if _, err := fmt.Fprintf(s.cmd.OutOrStdout(), "%s  %s\n", time.Now().Format("15:04:05.0"), line); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(watchInterval):
		}
	}
	return nil //nolint:nilerr // an interrupt is the normal way to stop watching
}

// alerts holds the conditions that are wrong at one poll. It maps the line to print when a
// condition clears, which identifies the condition, to the line to print when it is raised.
type alerts map[string]string

// watcher compares consecutive polls of the cluster's status.
//
// Alerts are debounced: one is raised or cleared only when two consecutive polls agree. Otherwise
// every election would raise alerts, because a new leader has not heard from its followers yet.
type watcher struct {
	previous       *clusterv1.StatusResponse // the last successful poll
	previousAlerts alerts
	leadership     string          // the last line printed about the leader
	raised         map[string]bool // alerts that were printed and have not cleared
}

func newWatcher() *watcher { return &watcher{raised: map[string]bool{}} }

// addresses returns the addresses to poll, in order: the leader, the endpoints, the other members.
func (w *watcher) addresses(endpoints []string) []string {
	candidates := append([]string{w.previous.GetLeaderAddress()}, endpoints...)
	for _, m := range w.previous.GetMembership().GetNodes() {
		candidates = append(candidates, m.GetAddress())
	}
	var unique []string
	for _, address := range candidates {
		if address != "" && !slices.Contains(unique, address) {
			unique = append(unique, address)
		}
	}
	return unique
}

// update records a poll and returns a line for each change. st is nil if no node responded.
func (w *watcher) update(st *clusterv1.StatusResponse, running statuses, problems []problem) []string {
	var lines []string
	leadership := "no node responds"
	if st != nil {
		leadership, _ = describeLeadership(st) // the advice is for a permanent loss, not for an election
	}
	if leadership != w.leadership {
		w.leadership = leadership
		lines = append(lines, leadership)
	}
	if st == nil {
		return lines
	}
	if members := formatMembership(st.GetMembership()); members != formatMembership(w.previous.GetMembership()) {
		lines = append(lines, members)
	}
	lines = append(lines, w.newSnapshots(st)...)
	lines = append(lines, w.debounce(w.currentAlerts(st, running, problems))...)
	w.previous = st
	return lines
}

// newSnapshots returns a line for each peer that was sent a snapshot since the previous poll.
func (w *watcher) newSnapshots(st *clusterv1.StatusResponse) []string {
	if st.GetNodeId() != w.previous.GetNodeId() {
		return nil // the counters of different nodes can't be compared
	}
	sentBefore := map[uint64]uint64{}
	for _, peer := range w.previous.GetTransport() {
		sentBefore[peer.GetId()] = peer.GetCounters()["snapshots_sent"]
	}
	var lines []string
	for _, peer := range st.GetTransport() {
		if peer.GetCounters()["snapshots_sent"] > sentBefore[peer.GetId()] {
			lines = append(lines, fmt.Sprintf("node %d received a snapshot", peer.GetId()))
		}
	}
	return lines
}

func (w *watcher) currentAlerts(st *clusterv1.StatusResponse, running statuses, problems []problem) alerts {
	current := alerts{}
	for _, p := range st.GetProgress() {
		// Under load a follower always lags a little, so compare with the leader's log one poll ago.
		if p.GetMatchIndex() < w.previous.GetLogLastIndex() {
			current[fmt.Sprintf("node %d caught up", p.GetId())] = fmt.Sprintf("node %d is behind", p.GetId())
		}
	}
	down := map[uint64]bool{}
	for _, m := range st.GetMembership().GetNodes() {
		if id := m.GetId(); running[id] == nil {
			down[id] = true
			current[fmt.Sprintf("node %d is reachable again", id)] = fmt.Sprintf("node %d is unreachable", id)
		}
	}
	for _, p := range append(problems, peerProblems(st, running)...) {
		// The problems of a member that is down only repeat that fact. A node of another cluster is
		// not that member, even if it has the same ID.
		if !down[p.node] || p.cause == causeOtherCluster {
			current[fmt.Sprintf("resolved: node %d: %s", p.node, p.cause)] = "! " + p.description
		}
	}
	return current
}

// debounce returns the lines for the alerts that are raised or cleared by this poll.
func (w *watcher) debounce(current alerts) []string {
	var lines []string
	for _, key := range slices.Sorted(maps.Keys(current)) {
		if !w.raised[key] && w.previousAlerts[key] != "" {
			w.raised[key] = true
			lines = append(lines, current[key])
		}
	}
	for _, key := range slices.Sorted(maps.Keys(w.raised)) {
		if current[key] == "" && w.previousAlerts[key] == "" {
			delete(w.raised, key)
			lines = append(lines, key)
		}
	}
	w.previousAlerts = current
	return lines
}
