package experiment

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/target"
)

// storeFile is a target file whose settings compression and tick are unrelated to raftkv's.
const storeFile = `put: PUT /${key}
get: GET /${key}
start:
  command: server ${port} ${flags}
settings:
  --compression: {default: lz4, try: [snappy], values: [lz4, snappy]}
  --tick: [7]
  --fsync: {default: true, guarantee: true}
`

// writeTargetFile writes store.yaml into a new directory. Whatever the test registers is forgotten
// when it ends.
func writeTargetFile(t *testing.T, source string) (path string) {
	t.Helper()
	resetTargetsAfter(t)
	path = filepath.Join(t.TempDir(), "store.yaml")
	require.NoError(t, os.WriteFile(path, []byte(source), 0o600))
	return path
}

func variantNames(t *testing.T, e *Experiment) []string {
	t.Helper()
	e.SkipAA = true
	m, err := Expand(e)
	require.NoError(t, err)
	var names []string
	for _, v := range m.Variants {
		names = append(names, v.Name)
	}
	return names
}

func TestRankingOfATargetFile(t *testing.T) {
	e, err := Load("settings", targets)
	require.NoError(t, err)
	require.NoError(t, e.Set("target", writeTargetFile(t, storeFile)))
	assert.Equal(t, []string{"default", "compression=snappy"}, variantNames(t, e))
	assert.Contains(t, e.Baseline, Field{Key: "compression", Value: "lz4"})
}

// An experiment names a target file relative to itself, and may use its settings before that.
func TestTargetFileInAnExperiment(t *testing.T) {
	path := writeTargetFile(t, storeFile)
	const source = "name: x\nvary: {tick: [1, 2], fsync: [true]}\nfixed: {target: store.yaml}"
	e, err := Parse([]byte(source), filepath.Join(filepath.Dir(path), "x.yaml"), targets)
	require.NoError(t, err)
	assert.Equal(t, []string{"tick=1/fsync=true", "tick=2/fsync=true"}, variantNames(t, e))

	m, err := Expand(e)
	require.NoError(t, err)
	assert.Equal(t, []string{"fsync"}, m.GuaranteeAxes())
	require.Len(t, m.TargetFiles(), 1)
	assert.Equal(t, path, m.TargetFiles()[0].Path)
}

// A value has to be valid for the target that is measured, and only for that one.
func TestSettingSharedWithRaftkv(t *testing.T) {
	require.NoError(t, targets.Use(writeTargetFile(t, storeFile), ""))
	for _, tt := range []struct{ fixed, want string }{
		{fixed: "compression: snappy, target: store"},
		{fixed: "compression: gzip, target: raftkv"},
		{fixed: "compression: gzip, target: store", want: `target=store: compression="gzip" is not one of lz4, snappy`},
		{fixed: "compression: snappy, target: raftkv", want: `target=raftkv: compression="snappy" is not one of none`},
		{fixed: "compression: zip, target: store", want: `compression="zip" is not one of`},
	} {
		e, err := Parse([]byte("name: x\nfixed: {"+tt.fixed+"}"), "x.yaml", targets)
		if err == nil {
			_, err = Expand(e)
		}
		if tt.want == "" {
			assert.NoError(t, err, tt.fixed)
		} else {
			assert.ErrorContains(t, err, tt.want, tt.fixed)
		}
	}
}

func TestUseTarget(t *testing.T) {
	assert.ErrorContains(t, targets.Use(writeTargetFile(t, storeFile+"  --clients: [1]"), ""),
		`store.yaml: line 9: the setting name "clients" is reserved`)
	assert.ErrorContains(t, targets.Use(writeTargetFile(t, storeFile+"  --a: {default: 1, needs: storag=wal}"), ""),
		`store.yaml: line 9: a needs the unknown setting "storag" (did you mean storage?)`)
	assert.ErrorContains(t, targets.Use(writeTargetFile(t, storeFile+"name: raftkv"), ""),
		`there already is a target "raftkv"`)

	// A built-in file is registered on demand, unless a system of the program has its name.
	assert.Empty(t, new(DefaultSettings(targets)).Get("raft-multiplier"))
	require.NoError(t, targets.Use("consul", ""))
	assert.Equal(t, "5", new(DefaultSettings(targets)).Get("raft-multiplier"))

	require.NoError(t, targets.AddSystem(target.System{Name: "valkey", Connect: stubConnect}))
	require.NoError(t, targets.Use("valkey", ""))
	assert.Nil(t, targets.Lookup("valkey").File)
}
