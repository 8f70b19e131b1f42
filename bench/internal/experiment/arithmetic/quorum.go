package arithmetic

import (
	"cmp"
	"slices"

	"raftlab/bench/cluster"
)

// decidingNode returns the node that completes the fastest quorum, which is the slowest one once
// the largest possible minority is left out. The cost of a node is what makes it slow, so different
// nodes may decide the latency and the throughput. Among equal costs, the earlier node is faster.
//
// nodes has an element for each follower. It also has one for the leader if a quorum can do without
// the leader. It must not be empty.
func decidingNode[T any](c *cluster.Config, nodes []T, cost func(T) float64) T {
	minority := (c.Nodes - 1) / 2
	fastestFirst := slices.SortedStableFunc(slices.Values(nodes), by(cost))
	return fastestFirst[len(nodes)-minority-1]
}

// by returns a comparison that orders items by a value, from the lowest to the highest.
func by[T any](value func(T) float64) func(a, b T) int {
	return func(a, b T) int { return cmp.Compare(value(a), value(b)) }
}
