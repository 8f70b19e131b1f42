package targetfile

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/target"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

// vaultExample returns the file for Vault that the documentation shows.
func vaultExample(t *testing.T) *File {
	text, err := os.ReadFile("../../../../docs/stores-reference.md")
	require.NoError(t, err)
	_, source, _ := strings.Cut(string(text), "### Example: Vault")
	_, source, _ = strings.Cut(source, "```yaml\n")
	source, _, _ = strings.Cut(source, "```")
	return mustLoad(t, "name: vault\n"+source)
}

func TestVaultExampleIsValid(t *testing.T) {
	assert.NotNil(t, vaultExample(t).System().Start)
}

// realServer loads the file of a store, and skips the test unless its server is installed.
func realServer(t *testing.T, name string) *File {
	t.Helper()
	testutil.SkipIfShort(t)
	f := vaultExample(t)
	if name != f.Name {
		var err error
		f, err = Load(name)
		require.NoError(t, err)
	}
	if err := f.CheckStart(f.defaults); err != nil {
		t.Skip(err)
	}
	return f
}

// Each store starts with three nodes, accepts writes again after its leader was killed, and lets that
// node restart.
func TestRealFailover(t *testing.T) {
	for name, fastElections := range map[string][]string{
		"etcd": nil, "valkey": nil, "consul": {"raft-multiplier=1"}, "vault": {"performance-multiplier=1"},
	} {
		t.Run(name, func(t *testing.T) {
			f := realServer(t, name)
			t.Parallel() // these tests mostly wait for timeouts
			ctx := testutil.ContextWithTimeout(t, 3*time.Minute)
			settings := settingsOf(t, f, fastElections...)
			servers, nodes, err := startCluster(ctx, t, f, target.Cluster{Nodes: 3, Durable: true, Settings: settings})
			require.NoError(t, err)
			assert.Regexp(t, `^\d+\.\d+`, servers.Version)
			conn := target.Connection{Endpoints: servers.Endpoints, Settings: settings}

			key := []byte("before")
			eventually(ctx, t, f, conn, func(ctx context.Context, c target.Client) error { return c.Put(ctx, key, key) })
			leader, err := nodes.Leader(ctx)
			require.NoError(t, err)
			require.NoError(t, leader.Kill())
			eventually(ctx, t, f, conn, func(ctx context.Context, c target.Client) error {
				return c.Put(ctx, []byte("after"), key)
			})

			var value []byte
			eventually(ctx, t, f, conn, func(ctx context.Context, c target.Client) (err error) {
				value, _, err = c.Get(ctx, key)
				return err
			})
			if !f.System().AsyncReplication {
				assert.Equal(t, key, value)
			}
			_, err = nodes.Restart(ctx, leader.ID)
			assert.NoError(t, err)
		})
	}
}

// Each store starts as a single node in memory, with a value to try for all settings at once.
func TestRealSettings(t *testing.T) {
	for _, name := range []string{"etcd", "valkey", "consul", "vault"} {
		t.Run(name, func(t *testing.T) {
			f := realServer(t, name)
			t.Parallel()
			var assignments []string
			for _, d := range f.settings {
				if len(d.Try) > 0 && d.Legacy.IsZero() { // older versions may lack the others
					assignments = append(assignments, d.name+"="+d.Try[0].Value)
				}
			}
			ctx := testutil.ContextWithTimeout(t, 3*time.Minute)
			servers, _, err := startCluster(ctx, t, f, target.Cluster{Nodes: 1, Settings: settingsOf(t, f, assignments...)})
			require.NoError(t, err)
			for _, key := range servers.Unsupported {
				s, _ := setting.Lookup(f.defaults, key)
				t.Logf("%s %s lacks %s", name, servers.Version, s.Source)
			}
			assert.Equal(t, f.doc.Start.Storage.AlwaysFsync, len(servers.Notes) > 0, "%q", servers.Notes)
		})
	}
}

// eventually repeats an operation with a new client until it succeeds, because a busy machine can
// cause an election at any time.
func eventually(
	ctx context.Context, t *testing.T, f *File, conn target.Connection, op func(context.Context, target.Client) error,
) {
	t.Helper()
	require.NoError(t, repeat(ctx, func() error {
		ctx, cancel := context.WithTimeout(ctx, checkTimeout)
		defer cancel()
		client, err := f.System().Connect(ctx, conn)
		if err != nil {
			return err
		}
		defer func() { assert.NoError(t, client.Close()) }()
		return op(ctx, client)
	}))
}

// The file for OpenRaft's example is valid, apart from the schema that it finds next to the server.
func TestOpenRaftExampleIsValid(t *testing.T) {
	source, err := os.ReadFile("../../../../docs/targets/openraft.yaml")
	require.NoError(t, err)
	system := mustLoad(t, strings.Replace(string(source), "proto: proto/app.proto\n", "", 1)).System()
	assert.True(t, system.SupportsRelay)
	assert.True(t, system.SupportsJoins)
}
