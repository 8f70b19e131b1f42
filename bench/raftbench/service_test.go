package raftbench

import (
	"encoding/json"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	serviceToken = "correct-horse"
	servicePut   = `--put=PUT /kv/${key} {"value": "${value}"}`
	serviceGet   = "--get=GET /kv/${key}"
)

// jsonStore is an HTTP service that keeps its values in JSON strings and requires a token.
type jsonStore struct {
	mu     sync.Mutex
	values map[string]string
	sizes  map[int]int // the number of puts for each size of a value
}

func startJSONStore(t *testing.T) (store *jsonStore, address string) {
	store = &jsonStore{values: map[string]string{}, sizes: map[int]int{}}
	server := httptest.NewServer(store)
	t.Cleanup(server.Close)
	return store, server.Listener.Addr().String()
}

func (s *jsonStore) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var body struct {
		Value string `json:"value"`
	}
	value, found := s.values[r.URL.Path]
	switch token := r.Header.Get("X-Token"); {
	case token != serviceToken:
		http.Error(w, "unknown token "+token, http.StatusForbidden)
	case r.Method == http.MethodPut && json.NewDecoder(r.Body).Decode(&body) == nil:
		s.values[r.URL.Path] = body.Value
		s.sizes[len(body.Value)]++
	case r.Method == http.MethodDelete:
		delete(s.values, r.URL.Path)
	case r.Method == http.MethodGet && found:
		body.Value = value
		_ = json.NewEncoder(w).Encode(body)
	default:
		http.NotFound(w, r)
	}
}

// runService runs the default experiment briefly, and checks that no secret is printed or recorded.
func runService(t *testing.T, address string, args ...string) (code int, output string) {
	t.Helper()
	dir := t.TempDir()
	code, stdout, stderr := raftbench(t.Context(), append([]string{
		"run", "--endpoints", address, "--out", dir + "/run", "--repetitions=1", "--warmup=0s", "--duration=200ms",
		"--no-profiles", "--set=clients=2", "--set=keys=20",
	}, args...)...)
	output = unwrap(stdout + stderr)
	assert.NotContains(t, output, "horse")
	require.NoError(t, fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		content, err := fs.ReadFile(os.DirFS(dir), path)
		assert.False(t, strings.Contains(string(content), "horse"), "%s contains a secret", path)
		return err
	}))
	return code, output
}

func TestServiceInOneLine(t *testing.T) {
	store, address := startJSONStore(t)
	var output string
	retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
		var code int
		code, output = runService(t, address, servicePut, serviceGet, "--value-at=value", "--delete=DELETE /kv/${key}",
			"-H", "X-Token: "+serviceToken, "--user=me:battery-horse", "--verify")
		assert.Equal(try, exitDone, code, output)
	})
	assert.Contains(t, output, "the run deletes them when it ends")
	assert.Regexp(t, `Read-back: .* 0 lost`, output)
	assert.Contains(t, output, "found their key", "the load uses --get")
	assert.NotContains(t, output, "between trials")

	store.mu.Lock()
	defer store.mu.Unlock()
	assert.Empty(t, store.values)
	assert.Len(t, store.sizes, 2, "the check's value and those of the load")
	assert.Positive(t, store.sizes[256])
}

func TestServiceWithoutDeleteSaysWhatIsLeft(t *testing.T) {
	store, address := startJSONStore(t)
	_, output := runService(t, address, servicePut, "-H", "X-Token: "+serviceToken, "--set=op=insert")
	prefix := regexp.MustCompile(`begin with (\S+), and they stay in the store`).FindStringSubmatch(output)
	require.NotNil(t, prefix, output)
	assert.Contains(t, output, "delete all keys that begin with "+prefix[1])

	store.mu.Lock()
	defer store.mu.Unlock()
	for path := range store.values {
		assert.Contains(t, path, "/kv/"+prefix[1])
	}
}

func TestServiceDataIsBounded(t *testing.T) {
	store, address := startJSONStore(t)
	args := []string{servicePut, "-H", "X-Token: " + serviceToken, "--quota=40KiB"} // for 24 puts, and there are 20 keys
	code, output := runService(t, address, append(args, "--duration=1m")...)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, output, "add --overwrites-in-place")
	store.mu.Lock()
	assert.LessOrEqual(t, store.sizes[256], 24)
	store.mu.Unlock()

	_, output = runService(t, address, append(args, "--overwrites-in-place")...)
	assert.Contains(t, output, "this run uses at most 20 KiB")
	assert.NotContains(t, output, "stopped to protect the store")
}

func TestWrongServiceFailsBeforeTheLoad(t *testing.T) {
	store, address := startJSONStore(t)
	code, output := runService(t, address, servicePut, "--get=GET /other/${key}", "-H", "X-Token: "+serviceToken)
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, output, "--get does not find the key that --put has just written")
	code, output = runService(t, address, servicePut, "-H", "X-Token: dark-horse")
	assert.Equal(t, exitFailed, code)
	assert.Contains(t, output, "unknown token REDACTED")

	for want, args := range map[string][]string{
		"--get has no effect without --put":         {serviceGet},
		"put the call in single quotes":             {"--put=PUT /kv/"},
		"--header must be of the form":              {servicePut, "-H", "dark-horse"},
		"op=get requires --get":                     {servicePut, "--set=op=get"},
		"workload=ycsb-a requires --get":            {servicePut, "--set=workload=ycsb-a"},
		"cannot be combined with the setting":       {servicePut, "--set=target=etcd"},
		"--proto has no effect without a gRPC call": {servicePut, "--proto=kv.proto"},
	} {
		code, output := runService(t, address, args...)
		assert.Equal(t, exitUsage, code, output)
		assert.Contains(t, output, want)
	}

	store.mu.Lock()
	defer store.mu.Unlock()
	assert.Len(t, store.values, 1, "only the check has written")
}
