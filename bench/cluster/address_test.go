package cluster_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
)

// Servers that start together get different ports, although none of them has bound its own yet.
func TestFreeAddressesDiffer(t *testing.T) {
	seen := map[string]bool{}
	for range 500 {
		addr := cluster.FreeAddress()
		require.False(t, seen[addr], "%s was returned twice", addr)
		seen[addr] = true
	}
}
