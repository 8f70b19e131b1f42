package experiment

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

func goVariant(t *testing.T, fields ...string) *results.Variant {
	t.Helper()
	s := DefaultSettings()
	var name []string
	for _, f := range fields {
		key, value, _ := strings.Cut(f, "=")
		require.NoError(t, s.Set(key, value))
		name = append(name, f)
	}
	n := s.normalized()
	return &results.Variant{ID: "v07", Name: strings.Join(name, "/"), Config: n.Map()}
}

// TestGoCodeCompiles builds and vets the generated code for settings of all kinds.
func TestGoCodeCompiles(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	dir := t.TempDir()
	var files []string
	for name, fields := range map[string][]string{
		"default": nil,
		"zstd":    {"topology=processes", "compression=zstd", "conns=4", "calls=batched", "linger=1ms", "batching=linger"},
		"process": {"topology=processes", "memory-limit=1GiB", "gomaxprocs=2", "grpc-write-buffer=64KiB"},
	} {
		code, err := GoCode(goVariant(t, fields...))
		require.NoError(t, err, "%s", name)
		path := filepath.Join(dir, strings.ReplaceAll(name, " ", "-"), "settings.go")
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
		require.NoError(t, os.WriteFile(path, []byte(code), 0o600))
		files = append(files, path)
	}
	for _, path := range files {
		// This module has the right versions of raft and gRPC.
		if out, err := exec.CommandContext(t.Context(), "go", "vet", path).CombinedOutput(); err != nil {
			code, _ := os.ReadFile(path)
			t.Errorf("%v: %s\n%s", err, out, code)
		}
	}
}

func TestGoCodeSays(t *testing.T) {
	v := goVariant(t, "topology=processes", "chunking=fragment", "chunk-size=256KiB", "append-size=2MiB", "max-message-size=8MiB", "calls=batched")
	v.Params = map[string]string{"append-size": ""}
	code, err := GoCode(v)
	require.NoError(t, err)
	code = strings.Join(strings.Fields(code), " ") // gofmt lines comments up
	for _, want := range []string{
		"// - v07 topology=processes/chunking=fragment/", "// - chunk-size 256KiB: target size of a message between nodes", "// - tick 100ms: raft.RawNode.Tick",
		"MaxSizePerMsg: 2097152, // append-size 2MiB, compared", "PreVote: true,", "grpc.MaxRecvMsgSize(8388608), // max-message-size 8MiB",
		"grpc.WithStaticStreamWindowSize(8388608), // grpc-window 8MiB", "// - calls batched: RPC style of the clients",
	} {
		assert.Contains(t, code, want, "it lacks %q", want)
	}
	assert.Equal(t, 1, strings.Count(code, "NumStreamWorkers"), "the peer port has workers")
	assert.NotContains(t, code, "linger", "it names a setting that is not read")
	if t.Failed() {
		t.Log(code)
	}
	if code, err := GoCode(goVariant(t, "topology=external")); err != nil || code != "" {
		t.Errorf("settings of a cluster that is not ours: %v, %s", err, code)
	}
	sized := goVariant(t)
	sized.Config["value-size"] = "@gone.txt" // of an older version
	if code, err := GoCode(sized); err != nil || code == "" {
		t.Errorf("sizes from a file that is gone: %v", err)
	}
	_, err = GoCode(&results.Variant{ID: "v01", Config: map[string]string{"chunk-size": "large"}})
	assert.Error(t, err, "nonsense has code")
}

// Every counterpart that a tag names is in the code, so none leads nowhere.
func TestGoCodeHasEverySource(t *testing.T) {
	code, err := GoCode(goVariant(t, "topology=processes", "compression=gzip", "memory-limit=1GiB", "gomaxprocs=2", "grpc-write-buffer=64KiB"))
	require.NoError(t, err)
	cfg := node.DefaultConfig()
	for _, k := range setting.List(&cfg) {
		for source := range strings.SplitSeq(k.Source, ", ") {
			name, _, _ := strings.Cut(source, " ")
			name = name[strings.LastIndexByte(name, '.')+1:]
			if name != "" && !strings.Contains(code, name) {
				t.Errorf("%s is said to become %s, which the code lacks", k.Name, source)
			}
		}
	}
}
