package verify

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/internal/dial"
	"raftlab/internal/humanize"
	"raftlab/internal/timer"
	"raftlab/internal/xslices"
)

const (
	// pollInterval is the time between two attempts to find the nodes at the same index.
	pollInterval = 20 * time.Millisecond
	// indexTimeout limits a request for a node's applied index, so that a node that does not respond
	// leaves time to compare the others.
	indexTimeout = 2 * time.Second
	// hashTimeout limits a request for a node's state hash, for which it reads its whole store.
	hashTimeout = time.Minute
	// settleTime is how long the state machine of a node may stand still before the index that the node reports as
	// applied. hashicorp/raft reports an entry as soon as it has queued it.
	settleTime = 5 * time.Second
	// shownHashBytes is the length of the prefix by which a violation identifies a hash.
	shownHashBytes = 4
)

// Replicas records in the trial whether the nodes have the same state at one applied index. It is a
// violation if their hashes differ, or the positions that these belong to, as when a node has skipped
// puts. A node that does not report its hash at that index within patience, or before ctx is done, is
// not compared, which causes a warning.
//
// A node can only hash its current state, so Replicas waits for a moment at which the nodes are at the
// same index. Other writers make that take longer, but cannot cause a violation.
func Replicas(
	ctx context.Context, t *results.Trial, nodes []*cluster.Node, state driver.StateFunc, patience time.Duration,
) {
	compared, latest := findComparable(ctx, nodes, state, patience)
	check := &results.ReplicaCheck{Diverged: compared.hasDiverged()}
	t.Replicas = check
	for _, r := range compared {
		check.Index = max(check.Index, r.Applied)
		check.Compared = append(check.Compared, r.node.ID)
	}
	if check.Diverged {
		violation := "the replicas have diverged: " + compared.describeDifference()
		t.Violations = append(t.Violations, violation)
		t.Downgrade(results.OutcomeInvalid, violation)
	}

	var reasons []string
	for _, r := range latest {
		if slices.Contains(check.Compared, r.node.ID) {
			continue
		}
		check.NotCompared = append(check.NotCompared, r.node.ID)
		if check.IsInconclusive() {
			reasons = append(reasons, fmt.Sprintf("node %d %s", r.node.ID, r.describe()))
			continue
		}
		reason := r.describe()
		if r.err == nil {
			reason += fmt.Sprintf(", and they were compared at %d", check.Index)
		}
		t.Warnings.Add(warning.NodeNotCompared.New("node", r.node.ID, "example", reason))
	}
	if check.IsInconclusive() {
		if len(nodes) < 2 {
			reasons = []string{fmt.Sprintf("the cluster had %s left", humanize.Plural(len(nodes), "running node"))}
		}
		t.Warnings.Add(warning.NoReplicasCompared.New("example", strings.Join(reasons, "; ")))
	}
}

// findComparable polls the nodes until it has the hashes of all at one index, or time is up. It returns
// the hashes to judge by, of which there are none or at least two, and the latest reading of each node.
func findComparable(
	ctx context.Context, nodes []*cluster.Node, state driver.StateFunc, patience time.Duration,
) (best, latest readings) {
	deadline := time.Now().Add(patience)
	var round hashRound
	for {
		latest = read(ctx, nodes, state, false)
		front := latest.atHighestIndex()
		if len(front) > 0 && front[0].Applied != round.index {
			round = hashRound{index: front[0].Applied, hashes: map[*cluster.Node]hashReading{}}
		}
		// Hashing is expensive, so it waits until it would cover more nodes than before.
		if len(front) > max(1, len(best)) {
			round.hash(ctx, front.nodes(), state)
		}
		hashed := round.of(nodes)
		for _, r := range hashed {
			latest[slices.Index(nodes, r.node)] = r
		}
		// A snapshot can repair a node, but must not erase the evidence against it.
		final := round.final(hashed)
		if keepsEvidence := final.hasDiverged() || !best.hasDiverged(); len(final) > max(1, len(best)) && keepsEvidence {
			best = final
		}

		end := deadline
		if isSettling := len(final) < len(hashed.successful()); isSettling {
			end = end.Add(2 * settleTime) // the pauses between its hashes double
		}
		isComplete := len(best) == len(nodes) || len(nodes) < 2
		if isComplete || time.Now().After(end) || timer.Sleep(ctx, pollInterval) != nil {
			return best, latest
		}
	}
}

// hashRound holds the hashes of the nodes that have reached one applied index.
type hashRound struct {
	index  uint64
	hashes map[*cluster.Node]hashReading
}

// hashReading is the latest attempt to hash a node in a round.
type hashReading struct {
	reading

	first, last time.Time // of all attempts
	moved       time.Time // when an attempt first found the node at this position
}

// hash hashes those of the nodes that have no final hash. The pauses between the attempts for one node double.
func (h *hashRound) hash(ctx context.Context, nodes []*cluster.Node, state driver.StateFunc) {
	now := time.Now()
	done := h.final(h.of(nodes)).nodes()
	due := xslices.Filter(nodes, func(n *cluster.Node) bool {
		previous, exists := h.hashes[n]
		return !exists || !slices.Contains(done, n) && now.Sub(previous.last) >= previous.last.Sub(previous.first)
	})
	for _, r := range read(ctx, due, state, true) {
		next, exists := h.hashes[r.node]
		if !exists {
			next.first = now
		}
		if !exists || next.err != nil || next.Applied != r.Applied {
			next.moved = now
		}
		next.reading = r
		next.last = now
		h.hashes[r.node] = next
	}
}

// of returns the round's readings of those of the nodes that have one.
func (h *hashRound) of(nodes []*cluster.Node) readings {
	var hashed readings
	for _, n := range nodes {
		if r, exists := h.hashes[n]; exists {
			hashed = append(hashed, r.reading)
		}
	}
	return hashed
}

// final returns the readings whose nodes are at the highest position, or have stopped short of it.
func (h *hashRound) final(hashed readings) readings {
	highest := hashed.atHighestIndex().nodes()
	return xslices.Filter(hashed.successful(), func(r reading) bool {
		attempts := h.hashes[r.node]
		return slices.Contains(highest, r.node) || len(highest) > 0 && attempts.last.Sub(attempts.moved) >= settleTime
	})
}

// A reading is the outcome of one request for the state of a node. With a hash, Applied is the position that the
// hash belongs to, which for a hosted node need not be an index; see target.Hasher.
type reading struct {
	cluster.State

	node *cluster.Node
	err  error
}

// describe says what the node did, as the predicate of a sentence.
func (r reading) describe() string {
	if r.err != nil {
		return "did not report its state: " + dial.DescribeError(r.err)
	}
	return fmt.Sprintf("was at index %d", r.Applied)
}

// readings holds at most one reading of each node.
type readings []reading

// read asks all nodes at the same time, so that other writers have little time to get in between.
func read(ctx context.Context, nodes []*cluster.Node, state driver.StateFunc, withHash bool) readings {
	timeout := indexTimeout
	if withHash {
		timeout = hashTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	all := make(readings, len(nodes))
	var requests sync.WaitGroup
	for i, n := range nodes {
		requests.Go(func() {
			s, err := state(ctx, n, withHash)
			if err == nil && withHash && len(s.Hash) == 0 { // two missing hashes would match
				err = errors.New("the response has no hash")
			}
			all[i] = reading{State: s, node: n, err: err}
		})
	}
	requests.Wait()
	return all
}

// atHighestIndex returns the successful readings that have the highest applied index. Nodes that lag
// by the same amount would prove nothing about the entries that they lack.
func (rs readings) atHighestIndex() readings {
	highest := uint64(1) // nodes that have applied nothing have nothing to compare
	for _, r := range rs.successful() {
		highest = max(highest, r.Applied)
	}
	return xslices.Filter(rs.successful(), func(r reading) bool { return r.Applied == highest })
}

func (rs readings) successful() readings {
	return xslices.Filter(rs, func(r reading) bool { return r.err == nil })
}

func (rs readings) nodes() []*cluster.Node {
	var nodes []*cluster.Node
	for _, r := range rs {
		nodes = append(nodes, r.node)
	}
	return nodes
}

func (rs readings) hasDiverged() bool {
	return slices.ContainsFunc(rs, func(r reading) bool {
		return r.Applied != rs[0].Applied || !bytes.Equal(r.Hash, rs[0].Hash)
	})
}

// describeDifference says how readings have diverged.
func (rs readings) describeDifference() string {
	if len(rs.atHighestIndex()) < len(rs) {
		return "a node has lost or repeated puts, because at the same applied index, the position of the state hash is " +
			rs.describeEach(func(r reading) string { return fmt.Sprint(r.Applied) })
	}
	return fmt.Sprintf("at applied index %d, the state hash is %s", rs[0].Applied,
		rs.describeEach(func(r reading) string { return fmt.Sprintf("%.*x", shownHashBytes, r.Hash) }))
}

// describeEach names the nodes that have each value: "1f0c22d9 on nodes 1 and 2, but 9ab3e410 on node 3".
func (rs readings) describeEach(format func(reading) string) string {
	var parts []string
	for rest := slices.Clone(rs); len(rest) > 0; {
		first := rest[0]
		isSame := func(r reading) bool {
			return r.Applied == first.Applied && bytes.Equal(r.Hash, first.Hash)
		}
		var ids []string
		for _, r := range xslices.Filter(rest, isSame) {
			ids = append(ids, fmt.Sprint(r.node.ID))
		}
		noun := "node"
		if len(ids) > 1 {
			noun = "nodes"
		}
		parts = append(parts, fmt.Sprintf("%s on %s %s", format(first), noun, humanize.List(ids)))
		rest = slices.DeleteFunc(rest, isSame)
	}
	return parts[0] + ", but " + humanize.List(parts[1:])
}
