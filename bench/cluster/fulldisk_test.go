package cluster_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// If its WAL cannot grow for a reason that waiting does not fix, a node exits with code 1 and a
// one-line error that names the file. After a restart without the limit, it still has every
// acknowledged write.
func TestWALCannotGrow(t *testing.T) {
	testutil.SkipIfShort(t)
	sh, err := exec.LookPath("sh")
	if err != nil {
		t.Skipf("no shell to set the limit of the child: %v", err)
	}
	dir := filepath.Join(t.TempDir(), "data")
	ctx := testutil.Context(t)
	serve := []string{
		"serve", "--exit-with-stdin", "--id", "1", "--addr", "127.0.0.1:0", "--log-level", "error",
		"--storage", "wal", "--sync", "batched", "--data-dir", dir,
	}
	// ulimit counts in units of 512 bytes in POSIX shells and 1024 bytes in bash. The WAL grows by
	// 1 MiB at a time.
	args := append([]string{"-c", `ulimit -f 6000 && exec "$0" "$@"`, serverBin}, serve...)
	limited, err := cluster.StartProcess(ctx, sh, args...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = limited.Kill() })
	c, err := client.New(client.Config{Endpoints: []string{limited.Addr}, RetryTimeout: -1})
	require.NoError(t, err)
	defer c.Close() //nolint:errcheck // the test is over
	_, err = c.Init(ctx, false)
	require.NoError(t, err)
	value := make([]byte, 10_000)
	acknowledged := 0
	for err == nil && acknowledged < 1000 {
		if _, err = c.Put(ctx, fmt.Append(nil, acknowledged), value); err == nil {
			acknowledged++
		}
	}
	if acknowledged == 0 || client.Applied(err) != kvv1.Applied_APPLIED_UNKNOWN {
		t.Errorf("%d writes were acknowledged before the error %v; want some, and an unknown outcome", acknowledged, err)
	}
	<-limited.Done()
	exitErr := limited.ExitError()
	require.ErrorContains(t, exitErr, "raftkv: writing to the WAL: write to "+filepath.Join(dir, "journal-0000000001"))
	require.ErrorContains(t, exitErr, "file too large")
	restarted, err := cluster.StartProcess(ctx, serverBin, serve...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = restarted.Kill() })
	c2, err := client.New(client.Config{Endpoints: []string{restarted.Addr}})
	require.NoError(t, err)
	defer c2.Close() //nolint:errcheck // the test is over
	for i := range acknowledged {
		got, err := c2.Get(ctx, fmt.Append(nil, i), client.ReadLinearizable)
		if err != nil || len(got.GetValue()) != len(value) {
			t.Fatalf("write %d of %d acknowledged: %d bytes, %v", i, acknowledged, len(got.GetValue()), err)
		}
	}
	t.Logf("%d writes acknowledged; %v", acknowledged, exitErr)
}
