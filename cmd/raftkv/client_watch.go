package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	clusterv1 "raftlab/proto/raftlab/cluster/v1"
)

const watchInterval = 200 * time.Millisecond

// watch prints what changes between two answers of status, until ctx ends. It fails only if nobody
// answers at first.
func (s *invocation) watch(ctx context.Context) error {
	w := watcher{said: map[string]bool{}}
	for ctx.Err() == nil {
		var running statuses
		var problems []string
		st, err := s.FirstStatus(ctx, w.addresses(s.opts.endpoints)...)
		if st != nil {
			st, running, problems = s.collectStatuses(ctx, st)
		}
		if ctx.Err() != nil {
			break // so the answers are incomplete
		}
		if st == nil && w.st == nil {
			return err
		}
		for _, line := range w.changes(st, running, problems) {
			if _, err := fmt.Fprintf(s.cmd.OutOrStdout(), "%s  %s\n", time.Now().Format("15:04:05.0"), line); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
		case <-time.After(watchInterval):
		}
	}
	return nil //nolint:nilerr // an interrupt is the end that is meant
}

// watcher compares the answers of status.
type watcher struct {
	st     *clusterv1.StatusResponse // the last answer
	leader string                    // the last line about it
	// Each trouble has a line for its begin and one for its end, the key. A new leader first has to hear
	// from the others, so a trouble begins and ends when two answers in a row agree.
	troubles map[string]string // of the last answer
	said     map[string]bool   // those that began
}

// addresses returns the leader's, then the endpoints, then those of other members.
func (w *watcher) addresses(endpoints []string) (list []string) {
	all := append([]string{w.st.GetLeaderAddress()}, endpoints...)
	for _, m := range w.st.GetMembership().GetNodes() {
		all = append(all, m.GetAddress())
	}
	for _, address := range all {
		if address != "" && !slices.Contains(list, address) {
			list = append(list, address)
		}
	}
	return list
}

// changes returns a line for each difference to the last answer; st is nil if no node answers.
func (w *watcher) changes(st *clusterv1.StatusResponse, running statuses, problems []string) (lines []string) {
	leader := "no node answers"
	if st != nil {
		leader, _, _ = strings.Cut(headline(st), ". If ") // that advice is for a lasting loss
		leader = strings.TrimPrefix(strings.Replace(leader, fmt.Sprintf(" %016x", st.GetClusterId()), "", 1), "cluster: ")
	}
	if leader != w.leader {
		w.leader, lines = leader, append(lines, leader)
	}
	if st == nil {
		return lines
	}
	if members := formatMembership(st.GetMembership()); members != formatMembership(w.st.GetMembership()) {
		lines = append(lines, members)
	}
	sent := map[uint64]uint64{} // snapshots by the same node before
	for _, peer := range w.st.GetTransport() {
		sent[peer.GetId()] = peer.GetCounters()["snapshots_sent"]
	}
	for _, peer := range st.GetTransport() {
		if st.GetNodeId() == w.st.GetNodeId() && peer.GetCounters()["snapshots_sent"] > sent[peer.GetId()] {
			lines = append(lines, fmt.Sprintf("node %d got a snapshot", peer.GetId()))
		}
	}
	troubles := map[string]string{}
	for _, p := range st.GetProgress() {
		if p.GetMatchIndex() < w.st.GetLogLastIndex() { // it lacks what the leader had at the last answer
			troubles[fmt.Sprintf("node %d caught up", p.GetId())] = fmt.Sprintf("node %d is behind", p.GetId())
		}
	}
	problems = append(problems, peerProblems(st, running)...)
	for _, m := range st.GetMembership().GetNodes() {
		if name := fmt.Sprintf("node %d", m.GetId()); running[m.GetId()] == nil {
			troubles[name+" answers again"] = name + " does not answer"
			problems = slices.DeleteFunc(problems, func(problem string) bool {
				return strings.HasPrefix(problem, name+": ") || strings.HasPrefix(problem, "the leader does not answer")
			})
		}
	}
	for _, problem := range problems {
		// After the node and the cause come figures, which vary, and advice.
		cause, _, _ := strings.Cut(strings.Join(strings.SplitN(problem, ": ", 3)[:2], ": "), ". ")
		troubles["over: "+cause] = "! " + problem
	}
	for _, end := range slices.Sorted(maps.Keys(troubles)) {
		if !w.said[end] && w.troubles[end] != "" {
			w.said[end], lines = true, append(lines, troubles[end])
		}
	}
	for _, end := range slices.Sorted(maps.Keys(w.said)) {
		if troubles[end] == "" && w.troubles[end] == "" {
			delete(w.said, end)
			lines = append(lines, end)
		}
	}
	w.st, w.troubles = st, troubles
	return lines
}
