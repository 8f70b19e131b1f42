package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
)

// The command line creates a cluster with three voters from nodes in this process. It then
// writes, reads on each node, transfers leadership and removes a node.
func TestEndToEnd(t *testing.T) {
	t.Parallel()
	var addr [4]string
	var last *serving
	for id := 1; id <= 3; id++ {
		last = startServe(t, "--id", fmt.Sprint(id), "--log-level", "error", "--tick", "50ms")
		addr[id] = byName(last.ready.Addr)
	}
	all := strings.Join(addr[1:], ",")
	do := func(code int, endpoints string, args ...string) string {
		t.Helper()
		got := raftkv(t.Context(), "1", append(args, "--endpoints", endpoints)...)
		require.Equal(t, code, got.code, "%q: %+v", args, got)
		return got.stdout
	}
	assertContains := func(got, want string) {
		t.Helper()
		assert.Contains(t, got, want)
	}

	// Before init there is no leader, so a write is rejected and certainly not applied.
	do(exitFailure, addr[1], "put", "greeting", "early", "--timeout", "300ms")
	assertContains(do(exitOK, addr[1], "cluster", "init"), "created")
	assertContains(do(exitOK, addr[1], "cluster", "init"), "nothing changed")
	do(exitFailure, addr[2]+","+addr[1], "cluster", "init") // a second cluster
	for id := 2; id <= 3; id++ {
		for range 2 { // the second call changes nothing
			members := do(exitOK, addr[1], "cluster", "add-learner", "--id", fmt.Sprint(id), "--addr", addr[id])
			assertContains(members, "learners ")
		}
	}
	for range 2 {
		members := do(exitOK, addr[1], "cluster", "change-membership", "--voters", "1,2,3")
		assertContains(members, "voters 1,2,3; learners none")
	}

	// The client finds the leader through a follower.
	assertContains(do(exitOK, addr[2], "put", "greeting", "hello"), "version 1,")
	for id := 1; id <= 3; id++ {
		assert.Equal(t, "hello", do(exitOK, addr[id], "get", "greeting"), "node %d", id)
	}
	do(exitNoKey, addr[3], "get", "nothing")
	do(exitUsage, addr[3], "put", "", "an empty key")
	got := do(exitMismatch, all, "cas", "greeting", "--expect", "bye", "x")
	assert.Equal(t, "hello", got, "output of cas")
	do(exitOK, all, "cas", "greeting", "--expect", "hello", "hello again")
	do(exitOK, all, "put", "from-stdin", "-")
	assertContains(do(exitOK, addr[2], "scan", ""), "from-stdin\t1\ngreeting\thello again\n# keys: 2")
	assertContains(do(exitOK, all, "del", "from-stdin"), "deleted")

	assertContains(do(exitOK, all, "cluster", "transfer-leadership", "--to", "2"), "node 2 is the leader in term ")
	assertContains(do(exitOK, addr[1], "put", "after", "1"), "version 1,")
	for _, a := range addr[1:] {
		testutil.Eventually(t, "the new leader has heard from all voters", func() bool {
			got := raftkv(t.Context(), "", "cluster", "status", "--endpoints", a)
			return got.code == exitOK && strings.Contains(got.stdout, "  0 entries behind")
		})
	}

	assertContains(do(exitOK, all, "cluster", "remove-node", "--id", "3"), "node 3 removed: voters 1,2;")
	assert.Equal(t, exitRemoved, last.wait(t))
	assert.Contains(t, last.stderr.String(), "node 3 was removed from the cluster")
	assertContains(do(exitOK, addr[1], "put", "after", "2"), "version 2,")
	do(exitFailure, all, "cluster", "change-membership", "--voters", "9")
}
