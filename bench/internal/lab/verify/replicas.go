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
	// shownHashBytes is the length of the prefix by which a violation identifies a hash.
	shownHashBytes = 4
)

// Replicas records in the trial whether the nodes have the same state hash at one applied index. A
// difference is a violation. A node that does not report its hash at that index within patience, or
// before ctx is done, is not compared, which causes a warning.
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
		check.Index = r.Applied
		check.Compared = append(check.Compared, r.node.ID)
	}
	if check.Diverged {
		violation := fmt.Sprintf("the replicas have diverged: at applied index %d, the state hash is %s",
			check.Index, compared.describeHashes())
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
	for {
		latest = read(ctx, nodes, state, false)

		// Hashing is expensive, so it waits until it would cover more nodes than before.
		if front := latest.atHighestIndex(); len(front) > max(1, len(best)) {
			hashed := read(ctx, front.nodes(), state, true)
			for _, r := range hashed {
				latest[slices.Index(nodes, r.node)] = r
			}
			// A snapshot can repair a node, but must not erase the evidence against it.
			same := hashed.atHighestIndex()
			keepsEvidence := same.hasDiverged() || !best.hasDiverged()
			if len(same) > max(1, len(best)) && keepsEvidence {
				best = same
			}
		}

		isComplete := len(best) == len(nodes) || len(nodes) < 2
		if isComplete || time.Now().After(deadline) || timer.Sleep(ctx, pollInterval) != nil {
			return best, latest
		}
	}
}

// A reading is the outcome of one request for the state of a node.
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
	for _, r := range rs {
		if r.err == nil {
			highest = max(highest, r.Applied)
		}
	}
	return xslices.Filter(rs, func(r reading) bool { return r.err == nil && r.Applied == highest })
}

func (rs readings) nodes() []*cluster.Node {
	var nodes []*cluster.Node
	for _, r := range rs {
		nodes = append(nodes, r.node)
	}
	return nodes
}

func (rs readings) hasDiverged() bool {
	return slices.ContainsFunc(rs, func(r reading) bool { return !bytes.Equal(r.Hash, rs[0].Hash) })
}

// describeHashes names the nodes that have each hash: "1f0c22d9 on nodes 1 and 2, but 9ab3e410 on node 3".
func (rs readings) describeHashes() string {
	var hashes []string
	idsByHash := map[string][]string{}
	for _, r := range rs {
		hash := string(r.Hash)
		if idsByHash[hash] == nil {
			hashes = append(hashes, hash)
		}
		idsByHash[hash] = append(idsByHash[hash], fmt.Sprint(r.node.ID))
	}

	var parts []string
	for _, hash := range hashes {
		noun := "node"
		if len(idsByHash[hash]) > 1 {
			noun = "nodes"
		}
		parts = append(parts, fmt.Sprintf("%.*x on %s %s", shownHashBytes, hash, noun, humanize.List(idsByHash[hash])))
	}
	return parts[0] + ", but " + humanize.List(parts[1:])
}
