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
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	"raftlab/kv/setting"
)

// recordedVariant returns a variant as a run would record it, with assignments of the form
// key=value.
func recordedVariant(t *testing.T, assignments ...string) *results.Variant {
	t.Helper()
	s := settingsWith(t, assignments...).normalized()
	return &results.Variant{ID: "v07", Name: strings.Join(assignments, "/"), Config: s.Map()}
}

func TestGoCodeCompiles(t *testing.T) {
	testutil.SkipIfShort(t)
	for name, assignments := range map[string][]string{
		"default": nil,
		"zstd":    {"topology=processes", "compression=zstd", "conns=4", "calls=batched", "linger=1ms", "batching=linger"},
		"process": {"topology=processes", "memory-limit=1GiB", "gomaxprocs=2", "grpc-write-buffer=64KiB"},
	} {
		t.Run(name, func(t *testing.T) {
			code, err := GoCode(recordedVariant(t, assignments...))
			require.NoError(t, err)
			path := filepath.Join(t.TempDir(), "settings.go")
			require.NoError(t, os.WriteFile(path, []byte(code), 0o600))

			// The command runs in this module, which requires the right versions of raft and gRPC.
			out, err := exec.CommandContext(t.Context(), "go", "vet", path).CombinedOutput()
			assert.NoError(t, err, "%s\n%s", out, code)
		})
	}
}

func TestGoCodeContent(t *testing.T) {
	v := recordedVariant(t, "topology=processes", "chunking=fragment", "chunk-size=256KiB",
		"append-size=2MiB", "max-message-size=8MiB", "calls=batched")
	v.Params = map[string]string{"append-size": ""}
	code, err := GoCode(v)
	require.NoError(t, err)

	code = strings.Join(strings.Fields(code), " ") // undo gofmt's alignment
	for _, want := range []string{
		"// - v07 topology=processes/chunking=fragment/",
		"// - chunk-size=256KiB: target size of",
		"// - tick=100ms: raft.RawNode.Tick",
		"// - calls=batched: RPC style of the clients",
		"MaxSizePerMsg: 2097152, // append-size=2MiB, compared",
		"PreVote: true,",
		"grpc.MaxRecvMsgSize(8388608), // max-message-size=8MiB",
		"grpc.WithStaticStreamWindowSize(8388608), // grpc-window=8MiB",
	} {
		assert.Contains(t, code, want)
	}
	assert.Equal(t, 1, strings.Count(code, "NumStreamWorkers"), "only the client port has stream workers")
	assert.NotContains(t, code, "linger", "the code mentions a setting that has no effect")
}

func TestGoCodeOmitsExternalClusters(t *testing.T) {
	code, err := GoCode(recordedVariant(t, "topology=external"))
	require.NoError(t, err)
	assert.Empty(t, code)
}

func TestGoCodeOfOlderRuns(t *testing.T) {
	v := recordedVariant(t)
	v.Config["value-size"] = "@gone.txt" // a format that is no longer supported
	delete(v.Config, "failure-detector")
	code, err := GoCode(v)
	require.NoError(t, err)
	assert.Contains(t, code, "batching=greedy")
	assert.NotContains(t, code, "failure-detector", "the run did not have this setting")

	_, err = GoCode(&results.Variant{ID: "v01", Config: map[string]string{"chunk-size": "large"}})
	assert.Error(t, err)
}

// Every library option that a node setting names as its source appears in the code.
func TestGoCodeCoversEverySource(t *testing.T) {
	code, err := GoCode(recordedVariant(t,
		"topology=processes", "compression=gzip", "memory-limit=1GiB", "gomaxprocs=2", "grpc-write-buffer=64KiB"))
	require.NoError(t, err)

	cfg := node.DefaultConfig()
	for _, field := range setting.List(&cfg) {
		for source := range strings.SplitSeq(field.Source, ", ") {
			option, _, _ := strings.Cut(source, " ")
			option = option[strings.LastIndexByte(option, '.')+1:]
			assert.Contains(t, code, option, "source of %s", field.Name)
		}
	}
}
