package targetfile

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/internal/testutil"
	"raftlab/kv/setting"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "fake" {
		serveFake(os.Args[2:])
		return
	}
	// With the race detector, each fake server would otherwise wait for a second before it exits.
	_ = os.Setenv("GORACE", os.Getenv("GORACE")+" atexit_sleep_ms=0") // the name is valid
	os.Exit(m.Run())
}

// invocation is how the fake server was started.
type invocation struct {
	PID  int
	Args []string
	Env  []string
}

// serveFake is a store with an HTTP API that keeps its values in its working directory. Node 2 claims
// to be the leader. It knows the flag -cache only under a legacy name, and -turbo not at all.
func serveFake(args []string) {
	flags := flag.NewFlagSet("fake", flag.ExitOnError)
	port := flags.String("port", "", "")
	adminPort := flags.String("admin-port", "", "")
	id := flags.Int("id", 1, "")
	version := flags.Bool("version", false, "")
	for _, name := range []string{"peers", "shards", "limit", "label", "fsync", "experimental-cache"} {
		flags.String(name, "", "")
	}
	_ = flags.Parse(args) // exits on an error
	if *version {
		fmt.Println("fake v1.2.3 (built yesterday)")
		return
	}

	http.HandleFunc("PUT /kv/{key}", func(_ http.ResponseWriter, r *http.Request) {
		value, _ := io.ReadAll(r.Body)
		_ = os.WriteFile("key-"+r.PathValue("key"), value, 0o600)
	})
	http.HandleFunc("GET /kv/{key}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, "key-"+r.PathValue("key"))
	})
	http.HandleFunc("GET /file/{name}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFile(w, r, r.PathValue("name"))
	})
	http.HandleFunc("GET /status", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "id=%d leader=%t", *id, *id == 2)
	})
	http.HandleFunc("GET /invocation", func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(invocation{PID: os.Getpid(), Args: args, Env: os.Environ()})
	})
	if *adminPort != "" {
		status := func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprintf(w, "admin of %d", *id) }
		go func() { fmt.Println(http.ListenAndServe(loopback+*adminPort, http.HandlerFunc(status))) }()
	}
	fmt.Println(http.ListenAndServe(loopback+*port, nil))
}

// fakeHead is the start of a file for the fake server, up to line 4. SELF stands for the test binary.
const fakeHead = `put: PUT /kv/${key}
get: GET /kv/${key}
start:
  bin: SELF
`

// loadText loads a target file named fake.yaml.
func loadText(t *testing.T, source string) (*File, error) {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	path := filepath.Join(t.TempDir(), "fake.yaml")
	require.NoError(t, os.WriteFile(path, []byte(strings.ReplaceAll(source, "SELF", self)), 0o600))
	return Load(path)
}

func mustLoad(t *testing.T, source string) *File {
	t.Helper()
	f, err := loadText(t, source)
	require.NoError(t, err)
	return f
}

// settingsOf returns the file's settings after assignments of the form NAME=VALUE.
func settingsOf(t *testing.T, f *File, assignments ...string) any {
	t.Helper()
	settings := newSettings(reflect.TypeOf(f.defaults).Elem())
	for _, assignment := range assignments {
		name, value, _ := strings.Cut(assignment, "=")
		s, ok := setting.Lookup(settings, name)
		require.True(t, ok, name)
		require.NoError(t, s.Set(value))
	}
	return settings
}

// startCluster starts the file's servers, which run until the test ends. The path of their directory
// needs quoting in a shell.
func startCluster(
	ctx context.Context, t *testing.T, f *File, c target.Cluster,
) (*target.Servers, *cluster.Cluster, error) {
	t.Helper()
	c.Dir = filepath.Join(t.TempDir(), "it's here")
	require.NoError(t, os.Mkdir(c.Dir, 0o700))
	if c.Settings == nil {
		c.Settings = settingsOf(t, f)
	}
	servers, err := f.System().Start(ctx, c)
	if servers == nil {
		return nil, nil, err
	}
	nodes := cluster.Adopt(servers.Endpoints, servers.Processes, cluster.Store{FindLeader: servers.Leader})
	t.Cleanup(func() {
		assert.NoError(t, nodes.Close())
		assert.NoError(t, servers.Close())
	})
	return servers, nodes, err
}

// fetch returns the body of a fake server's response.
func fetch(t *testing.T, endpoint, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(testutil.Context(t), http.MethodGet, "http://"+endpoint+path, nil)
	require.NoError(t, err)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	require.NoError(t, err)
	defer func() { assert.NoError(t, resp.Body.Close()) }()
	body, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(body)
}

func invocationOf(t *testing.T, endpoint string) invocation {
	t.Helper()
	var i invocation
	require.NoError(t, json.Unmarshal([]byte(fetch(t, endpoint, "/invocation")), &i))
	return i
}
