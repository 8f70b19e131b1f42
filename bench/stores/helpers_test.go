package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/nats-io/nats.go/jetstream"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/load"
	"raftlab/bench/stores/internal/options"
	"raftlab/bench/target"
	"raftlab/kv/setting"
	"raftlab/transport/auth"
)

const secret = "correct-horse-battery"

// builtProgram returns the path of a program that `make build-stores` has built.
func builtProgram(t *testing.T, name string) string {
	t.Helper()
	path, err := filepath.Abs(filepath.Join("../../bin", name))
	require.NoError(t, err)
	return path
}

func writeFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
	return path
}

// newSettings returns the default settings with the given name=value overrides.
func newSettings[T any](t *testing.T, changes ...string) *T {
	t.Helper()
	settings := options.Default[T]()
	for _, change := range changes {
		name, value, _ := strings.Cut(change, "=")
		k, ok := setting.Lookup(settings, name)
		require.True(t, ok, name)
		require.NoError(t, k.Set(value))
	}
	return settings
}

// eventually retries f until it succeeds, because a server that has just started may not be ready,
// and on a busy machine a request may time out or the leader may change.
func eventually(t *testing.T, f func(context.Context) error) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		assert.NoError(c, f(ctx))
	}, time.Minute, 50*time.Millisecond)
}

func startServer(t *testing.T, address, name string, args ...string) *cluster.Process {
	t.Helper()
	p, err := cluster.StartServer(t.Context(), address, builtProgram(t, name), args...)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.Kill()) })
	return p
}

// startSystem starts servers as a run does.
func startSystem(t *testing.T, s store, c target.Cluster, defaults any) (*target.Servers, error) {
	t.Helper()
	t.Setenv("PATH", builtProgram(t, "")+":"+os.Getenv("PATH"))
	c.Dir = t.TempDir()
	servers, err := startStore(t.Context(), s, c, defaults)
	require.NotNil(t, servers, "%v", err)
	t.Cleanup(func() {
		assert.NoError(t, cluster.Adopt(nil, servers.Processes, cluster.Store{}).Close())
		assert.NoError(t, servers.Close())
	})
	return servers, err
}

// startNATS starts a NATS server that stands in for a user's cluster, and returns its host:port.
func startNATS(t *testing.T, config string) string {
	t.Helper()
	address := cluster.FreeAddress()
	config = fmt.Sprintf("listen: %q\njetstream { store_dir: %q, max_file_store: 64MiB }\n%s",
		address, t.TempDir(), config)
	startServer(t, address, "nats-server", "-c", writeFile(t, config))
	return address
}

func createBucket(t *testing.T, connection target.Connection, config jetstream.KeyValueConfig) {
	t.Helper()
	authOptions, err := natsAuthOptions(connection)
	require.NoError(t, err)
	config.Bucket = bucket
	eventually(t, func(ctx context.Context) error {
		conn, err := dialNATS(connection.Endpoints, authOptions)
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.js.CreateOrUpdateKeyValue(ctx, config)
		return err
	})
}

func externalConnection(settings any, endpoints ...string) target.Connection {
	return target.Connection{Endpoints: endpoints, Settings: settings, External: true}
}

// mustConnect returns a client after checking that it can write and read a key.
func mustConnect(t *testing.T, s store, connection target.Connection) (client target.Client) {
	t.Helper()
	eventually(t, func(ctx context.Context) (err error) {
		client, err = s.connect(ctx, connection)
		return err
	})
	t.Cleanup(func() { assert.NoError(t, client.Close()) })
	mustPut(t, client, "key", "value")
	value, found := mustGet(t, client, "key")
	require.True(t, found)
	require.Equal(t, "value", value)
	return client
}

func mustPut(t *testing.T, client target.Client, key, value string) {
	t.Helper()
	eventually(t, func(ctx context.Context) error { return client.Put(ctx, []byte(key), []byte(value)) })
}

// mustGet retries a get only if it fails, so it does not hide a wrong result.
func mustGet(t *testing.T, client target.Client, key string) (value string, found bool) {
	t.Helper()
	var data []byte
	eventually(t, func(ctx context.Context) (err error) {
		data, found, err = client.Get(ctx, []byte(key))
		return err
	})
	return string(data), found
}

// assertRejected checks that connecting or the first put fails with a permanent error that contains
// the advice.
func assertRejected(t *testing.T, s store, connection target.Connection, advice string) {
	t.Helper()
	var outcome error
	eventually(t, func(ctx context.Context) error {
		client, err := s.connect(ctx, connection)
		if err == nil {
			err = errors.Join(client.Put(ctx, []byte("key"), []byte("value")), client.Close())
		}
		if load.IsPermanent(err) {
			outcome = err
			return nil
		}
		return err // nil if the store has accepted the put, which fails the test below
	})
	assertPermanent(t, outcome, advice)
}

func assertPermanent(t *testing.T, err error, advice string) {
	t.Helper()
	require.ErrorContains(t, err, advice)
	assert.True(t, load.IsPermanent(err), "%v", err)
	assert.NotContains(t, err.Error(), secret)
}

func joinedNotes(client target.Client) string {
	return strings.Join(client.(target.NoteReporter).Notes(), "\n")
}

// issueCertificates returns certificates for a server on loopback and for a client.
func issueCertificates(t *testing.T) (server, client auth.Files) {
	t.Helper()
	ca, err := auth.OpenCA(t.TempDir())
	require.NoError(t, err)
	server, err = ca.Issue(auth.Identity{NodeID: 1, Name: "server"}, []string{"127.0.0.1"}, time.Hour)
	require.NoError(t, err)
	client, err = ca.Issue(auth.Identity{Name: "client"}, nil, time.Hour)
	require.NoError(t, err)
	return server, client
}

var fatalOutputPattern = regexp.MustCompile(`consistency\s+violation|(?m)^(panic|fatal error): `)

// runBenchmark runs the command that newCommand returns. On a busy machine, a very short run may fail
// for lack of a valid trial or of a leader, so a run that fails gets two more attempts. The output is
// that of all attempts. Missing a limit (exit code 3) and being inconclusive (4) are not failures.
// A consistency violation or a crash is never retried, because it might not happen again.
func runBenchmark(newCommand func() *exec.Cmd) (output string, err error) {
	for range 3 {
		var out []byte
		out, err = newCommand().CombinedOutput()
		output += string(out)
		exit, hasExited := errors.AsType[*exec.ExitError](err)
		if err == nil || hasExited && (exit.ExitCode() == 3 || exit.ExitCode() == 4) {
			return output, nil
		}
		if fatalOutputPattern.Match(out) {
			break
		}
	}
	return output, err
}

// assertSecretNotLeaked runs raftbench-stores and checks that the secret appears neither in its
// output nor in any file that it writes.
func assertSecretNotLeaked(t *testing.T, succeeds bool, args ...string) {
	t.Helper()
	dir := t.TempDir()
	output, err := runBenchmark(func() *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), builtProgram(t, "raftbench-stores"), append([]string{
			"run", "quick", "--repetitions=1", "--warmup=0s", "--duration=500ms", "--set=op=put", "--set=clients=2",
		}, args...)...)
		cmd.Dir = dir
		return cmd
	})
	require.Equal(t, succeeds, err == nil, "%v\n%s", err, output)
	assert.NotContains(t, output, secret)

	var files []string
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() { // profiles/latest is a link to a directory
			return err
		}
		files = append(files, entry.Name())
		content, err := fs.ReadFile(os.DirFS(dir), path)
		assert.False(t, strings.Contains(string(content), secret), "%s contains the secret", path)
		return err
	}))
	if succeeds {
		assert.Subset(t, files, []string{"run.json", "report.html", "results.json", "results.txt"})
	}
}
