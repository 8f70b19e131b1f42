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

// If its journal cannot grow, for a reason that waiting doesn't cure, a node ends with exit code 1
// and names the file in one line. After a restart without the limit it still has every acknowledged
// write.
func TestJournalCannotGrow(t *testing.T) {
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
	// ulimit counts blocks of 512 bytes in POSIX shells and of 1024 in bash. The journal grows by
	// 1 MiB at a time.
	limited, err := cluster.StartProcess(ctx, sh, append([]string{"-c", `ulimit -f 6000 && exec "$0" "$@"`, serverBin}, serve...)...)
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
		t.Errorf("%d writes were acknowledged, then %v", acknowledged, err)
	}
	<-limited.Done()
	ended := limited.ExitError()
	require.ErrorContains(t, ended, "raftkv: writing the journal: write to "+filepath.Join(dir, "journal-0000000001"))
	require.ErrorContains(t, ended, "file too large")
	again, err := cluster.StartProcess(ctx, serverBin, serve...)
	require.NoError(t, err)
	t.Cleanup(func() { _ = again.Kill() })
	c2, err := client.New(client.Config{Endpoints: []string{again.Addr}})
	require.NoError(t, err)
	defer c2.Close() //nolint:errcheck // the test is over
	for i := range acknowledged {
		if got, err := c2.Get(ctx, fmt.Append(nil, i), client.ReadLinearizable); err != nil || len(got.GetValue()) != len(value) {
			t.Fatalf("write %d of %d acknowledged: %d bytes, %v", i, acknowledged, len(got.GetValue()), err)
		}
	}
	t.Logf("%d writes acknowledged; %v", acknowledged, ended)
}
