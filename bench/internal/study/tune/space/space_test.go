package space

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results"
)

const poorStart = "batching=none peer-transport=unary chunk-size=4KiB grpc-window=64KiB"

func newTestSpace(t *testing.T, set string, vary ...experiment.Axis) (*Space, error) {
	t.Helper()
	e, err := NewExperiment(experiment.NewRegistry())
	require.NoError(t, err)
	for assignment := range strings.FieldsSeq(set) {
		key, value, _ := strings.Cut(assignment, "=")
		require.NoError(t, e.Set(key, value))
	}
	return New(e, vary, nil)
}

func TestRaftkvGuarantees(t *testing.T) {
	s, err := newTestSpace(t, "op=mixed storage=wal sync=never read=stale tls=on tick=1s election-ticks=5")
	require.NoError(t, err)
	want := []string{"storage", "sync", "read", "tls", "tick", "election-ticks", "failure-detector"}
	assert.ElementsMatch(t, want, s.Guarantees)
	for _, axis := range s.Axes {
		assert.NotContains(t, s.Guarantees, axis.Key)
	}
}

func TestSpaceHasOnlyServerSettings(t *testing.T) {
	s, err := newTestSpace(t, "storage=wal disk-delay=1ms link-delay=1ms conns=2 clients=8 batch-count=1")
	require.NoError(t, err)
	assert.Contains(t, s.Axes, experiment.Axis{Key: "batch-count", Values: []string{"1", "4096"}})
	assert.Contains(t, s.Axes, experiment.Axis{Key: "codec", Values: []string{"proto", "zero-copy"}})
	for _, key := range []string{"disk-delay", "link-delay", "conns", "clients", "tick", "chunk-size"} {
		assert.False(t, slices.ContainsFunc(s.Axes, func(a experiment.Axis) bool { return a.Key == key }), key)
	}
}

func TestSpaceLeadsBackToDefaults(t *testing.T) {
	s, err := newTestSpace(t, poorStart+" value-size=1MiB")
	require.NoError(t, err)
	defaults := s.Defaults()
	require.True(t, s.Valid(defaults))
	var flags []string
	for _, change := range s.Changes(defaults) {
		assert.Equal(t, results.OptionFlag, change.OptionKind)
		flags = append(flags, change.Option)
	}
	assert.ElementsMatch(t, []string{
		"--chunk-size=1MiB", "--peer-transport=stream", "--codec=zero-copy", "--batching=greedy", "--grpc-window=8MiB",
	}, flags)
}

// The experiment that checks a result measures exactly the two configurations of the confirmation.
func TestWriteCheck(t *testing.T) {
	for _, workload := range []string{"", "value-size=1MiB", "workload=ycsb-a", "rate=100 storage=wal", "keys=50"} {
		s, err := newTestSpace(t, poorStart+" "+workload)
		require.NoError(t, err)
		var file bytes.Buffer
		require.NoError(t, s.WriteCheck(&file, s.Defaults()))
		e, err := experiment.Parse(file.Bytes(), results.CheckFile, experiment.NewRegistry())
		require.NoError(t, err, file.String())
		e.SkipAA = true
		m, err := experiment.Expand(e)
		require.NoError(t, err, file.String())

		require.Len(t, m.Variants, 2, file.String())
		assert.Equal(t, s.Matrix.Variants[0].Config, m.Variants[0].Config, workload)
		assert.Equal(t, s.Variant(s.Defaults(), results.TunedID).Config, m.Variants[1].Config, workload)
		assert.Equal(t, m.Variants[0].ID, m.Variants[1].BaselineID)
		assert.Equal(t, workload == "keys=50", e.IsExplicit("keys"), "%s: explicit keys are preloaded", workload)
	}
}

func TestCheckKeepsTheChosenDurations(t *testing.T) {
	s, err := newTestSpace(t, poorStart)
	require.NoError(t, err)
	s.source.Measure = experiment.Measure{
		Warmup: time.Minute, FixedWarmup: true, Duration: time.Hour, FixedDuration: true,
	}
	var file bytes.Buffer
	require.NoError(t, s.WriteCheck(&file, s.Defaults()))
	e, err := experiment.Parse(file.Bytes(), results.CheckFile, experiment.NewRegistry())
	require.NoError(t, err)
	assert.Equal(t, time.Minute, e.Measure.Warmup)
	assert.Equal(t, time.Hour, e.Measure.Duration)
}

func TestSpaceErrors(t *testing.T) {
	_, err := newTestSpace(t, "", experiment.Axis{Key: "linger", Values: []string{"5ms"}})
	require.ErrorContains(t, err, "--vary linger=5ms: it has no effect without batching=linger")
	_, err = newTestSpace(t, "", experiment.Axis{Key: "linger", Values: []string{"5ms"}},
		experiment.Axis{Key: "batching", Values: []string{"linger"}})
	require.NoError(t, err)

	_, err = newTestSpace(t, "topology=in-process")
	require.ErrorContains(t, err, "tune requires topology=processes")
}

func TestSpaceOfTargetFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "store.yaml")
	require.NoError(t, os.WriteFile(path, []byte(`put: PUT /${key}
get: GET /${key}
start:
  command: server ${port} ${flags}
settings:
  --compression: {default: lz4, try: [snappy], values: [lz4, snappy]}
  --tick: [7]
  --fsync: {default: true, guarantee: true}
  CACHE_BYTES: {type: size, default: 1KiB, try: [1MiB]}
`), 0o600))
	s, err := newTestSpace(t, "target="+path)
	require.NoError(t, err)
	assert.ElementsMatch(t, []string{"fsync", "storage"}, s.Guarantees)
	assert.Equal(t, []results.SettingChange{
		{Name: "compression", From: "lz4", To: "snappy", Option: "--compression=snappy", OptionKind: results.OptionFlag},
		{Name: "cache-bytes", From: "1KiB", To: "1MiB", Option: "CACHE_BYTES=1048576", OptionKind: results.OptionVariable},
	}, s.Changes([]int{1, 1}))

	var file bytes.Buffer
	require.NoError(t, s.WriteCheck(&file, []int{1, 1}))
	e, err := experiment.Parse(file.Bytes(), "elsewhere/"+results.CheckFile, experiment.NewRegistry())
	require.NoError(t, err, file.String())
	m, err := experiment.Expand(e)
	require.NoError(t, err)
	assert.Equal(t, "cache-bytes=1KiB/compression=lz4", m.Variants[0].Name)
	assert.Equal(t, "cache-bytes=1MiB/compression=snappy", m.Variants[1].Name)
}
