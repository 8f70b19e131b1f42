// Package etcdtest tests the built-in target file of etcd against the etcd on PATH.
package etcdtest

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/driver/service"
	"raftlab/bench/internal/driver/targetfile"
	"raftlab/bench/internal/load"
	"raftlab/bench/raftbench"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

const secret = "correct-horse-battery"

// etcd is the target under test.
type etcd struct {
	target.System

	bin string
}

// newEtcd loads the target, and skips the test unless its server is installed.
func newEtcd(t *testing.T) etcd {
	t.Helper()
	testutil.SkipIfShort(t)
	bin, err := exec.LookPath("etcd")
	if err != nil {
		t.Skip("etcd is not on PATH; `make build-stores` builds it into bin/")
	}
	file, err := targetfile.Load("etcd")
	require.NoError(t, err)
	return etcd{System: file.System(), bin: bin}
}

// settings returns the default settings with the given name=value overrides.
func (e etcd) settings(t *testing.T, changes ...string) any {
	t.Helper()
	settings := reflect.New(reflect.TypeOf(e.Settings).Elem())
	settings.Elem().Set(reflect.ValueOf(e.Settings).Elem())
	for _, change := range changes {
		name, value, _ := strings.Cut(change, "=")
		field, ok := setting.Lookup(settings.Interface(), name)
		require.True(t, ok, name)
		require.NoError(t, field.Set(value))
	}
	return settings.Interface()
}

func (e etcd) startProcess(t *testing.T, address string, args ...string) {
	t.Helper()
	p, err := cluster.StartServer(t.Context(), address, e.bin, args...)
	require.NoError(t, err)
	t.Cleanup(func() { assert.NoError(t, p.Kill()) })
}

// startExternal starts a single member that stands in for a user's cluster, and returns its
// host:port.
func (e etcd) startExternal(t *testing.T, scheme string, flags ...string) string {
	t.Helper()
	address := cluster.FreeAddress()
	client := scheme + "://" + address
	peer := "http://" + cluster.FreeAddress()
	e.startProcess(t, address, append([]string{
		"--data-dir", filepath.Join(t.TempDir(), "data"), "--unsafe-no-fsync", "--bcrypt-cost=4",
		"--heartbeat-interval=10", "--election-timeout=100",
		"--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer, "--initial-cluster", "default=" + peer,
	}, flags...)...)
	return address
}

// start starts servers as a run does.
func (e etcd) start(t *testing.T, c target.Cluster) (*target.Servers, error) {
	t.Helper()
	c.Dir = t.TempDir()
	servers, err := e.Start(testutil.ContextWithTimeout(t, time.Minute), c)
	if servers != nil {
		t.Cleanup(func() {
			assert.NoError(t, cluster.Adopt(nil, servers.Processes, cluster.Store{}).Close())
			assert.NoError(t, servers.Close())
		})
	}
	return servers, err
}

func external(settings any, endpoints ...string) target.Connection {
	return target.Connection{Endpoints: endpoints, Settings: settings, External: true}
}

// eventually retries f until it succeeds, because a server that has just started may not be ready,
// and a busy machine can cause an election at any time.
func eventually(t *testing.T, f func(context.Context) error) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		assert.NoError(c, f(ctx))
	}, time.Minute, 20*time.Millisecond)
}

// connect returns a client that has written "value" to "key".
func (e etcd) connect(t *testing.T, connection target.Connection) (client target.Client) {
	t.Helper()
	eventually(t, func(ctx context.Context) (err error) {
		client, err = e.Connect(ctx, connection)
		return err
	})
	t.Cleanup(func() { assert.NoError(t, client.Close()) })
	eventually(t, func(ctx context.Context) error { return client.Put(ctx, []byte("key"), []byte("value")) })
	return client
}

// eventuallyNotes connects until the client's notes match a regular expression. It calls connection
// for each attempt.
func (e etcd) eventuallyNotes(t *testing.T, pattern string, connection func(context.Context) target.Connection) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) {
		client, err := e.Connect(t.Context(), connection(t.Context()))
		require.NoError(c, err)
		assert.Regexp(c, pattern, strings.Join(client.(target.NoteReporter).Notes(), "\n"))
		assert.NoError(c, client.Close())
	}, time.Minute, 20*time.Millisecond)
}

func always(connection target.Connection) func(context.Context) target.Connection {
	return func(context.Context) target.Connection { return connection }
}

// assertRejected checks that connecting or the first put fails with a permanent error that contains
// the advice.
func (e etcd) assertRejected(t *testing.T, connection target.Connection, advice string) {
	t.Helper()
	require.EventuallyWithT(t, func(c *assert.CollectT) { // a probe may time out on a busy machine
		client, err := e.Connect(t.Context(), connection)
		if err == nil {
			err = errors.Join(client.Put(t.Context(), []byte("key"), []byte("value")), client.Close())
		}
		assertPermanent(c, err, advice)
	}, 30*time.Second, 20*time.Millisecond)
}

func assertPermanent(t require.TestingT, err error, advice string) {
	require.ErrorContains(t, err, advice)
	assert.True(t, load.IsPermanent(err), "%v", err)
	assert.NotContains(t, err.Error(), secret)
}

// administer makes a call of etcd's Auth service, as root once authentication is enabled.
func administer(t *testing.T, address, call string) {
	t.Helper()
	text := func(value string) service.Text { return service.Text{Value: value} }
	admin, err := service.New(&service.Description{
		Put: text("PUT /${key}"), // required, but not used
		Proto: text(`syntax = "proto3"; package etcdserverpb;
			service Auth {
				rpc AuthEnable(Pair) returns (Empty); rpc RoleAdd(Pair) returns (Empty);
				rpc UserAdd(Pair) returns (Empty); rpc UserGrantRole(Pair) returns (Empty);
				rpc UserChangePassword(Pair) returns (Empty);
			}
			message Pair { string name = 1; string value = 2; }
			message Empty {}`),
		Login: service.Login{
			Call:    text(`POST /v3/auth/authenticate {"name": "root", "password": "` + secret + `"}`),
			TokenAt: text("token"),
			Header:  text("token: ${token}"),
			RenewOn: text("user name is empty"),
		},
	}, service.Options{})
	require.NoError(t, err)
	eventually(t, func(ctx context.Context) error {
		_, err := admin.Call(ctx, external(nil, address), text("etcdserverpb.Auth/"+call), nil)
		return err
	})
}

// assertSecretNotLeaked runs raftbench and checks that the secret appears neither in its output nor
// in any file that it writes.
func assertSecretNotLeaked(t *testing.T, succeeds bool, args ...string) {
	t.Helper()
	dir := t.TempDir()
	var output bytes.Buffer
	var stdout strings.Builder
	code := raftbench.Run(t.Context(), append([]string{
		"raftbench", "run", "--repetitions=1", "--warmup=0s", "--duration=200ms", "--no-profiles",
		"--set=target=etcd", "--set=op=put", "--set=clients=2", "--out", filepath.Join(dir, "run"),
	}, args...), &stdout, &output)
	output.WriteString(stdout.String())
	const noValidTrial = 5 // a busy machine may complete no put in so short a trial
	require.Equal(t, succeeds, code == 0 || code == noValidTrial, "exit code %d\n%s", code, &output)
	assert.NotContains(t, output.String(), secret)

	var files []string
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		files = append(files, entry.Name())
		content, err := fs.ReadFile(os.DirFS(dir), path)
		assert.False(t, bytes.Contains(content, []byte(secret)), "%s contains the secret", path)
		return err
	}))
	if code == 0 {
		assert.Subset(t, files, []string{"run.json", "report.html", "results.json", "results.txt"})
	}
}

func writeFile(t *testing.T, content string, mode os.FileMode) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "etcd")
	require.NoError(t, os.WriteFile(path, []byte(content), mode))
	return path
}
