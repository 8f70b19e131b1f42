package cluster_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

// serverBin is the path of a raftkv executable that TestMain builds.
var serverBin string

func TestMain(m *testing.M) {
	// A child of TestNodesExitWithParent.
	if os.Getenv("RAFTLAB_TEST_PARENT") != "" {
		os.Exit(runParent())
	}
	if os.Getenv("RAFTLAB_TEST_ATTACKERS") != "" { // a child of TestHandshakeFlood
		os.Exit(runAttackers(os.Args[1], os.Args[2], os.Args[3:]))
	}
	testutil.InstallResolver()
	dir, err := os.MkdirTemp("", "raftlab-cluster-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	serverBin = filepath.Join(dir, "raftkv")
	if err := testutil.Build(context.Background(), dir, "raftlab/cmd/raftkv"); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	goleak.VerifyTestMain(m, goleak.Cleanup(func(code int) {
		_ = os.RemoveAll(dir) // if this fails, the system cleans up later
		os.Exit(code)
	}))
}

func newClient(t *testing.T, c *cluster.Cluster) *client.Client {
	t.Helper()
	cl, err := c.Client()
	require.NoError(t, err)
	t.Cleanup(func() { _ = cl.Close() })
	return cl
}
