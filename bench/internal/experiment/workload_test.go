package experiment

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/results"
)

func TestWorkloadsHaveTheirOperations(t *testing.T) {
	for workload, types := range map[string][]string{
		"ycsb-a": {"put", "get"},
		"ycsb-b": {"put", "get"},
		"ycsb-c": nil,
		"ycsb-d": {"get", "insert"},
		"ycsb-e": {"scan", "insert"},
		"ycsb-f": {"get", "rmw"},
	} {
		// The workload replaces this experiment's op, keys and value-size.
		e := mustLoad(t, "quick")
		require.NoError(t, set(e, "workload="+workload))
		m := mustExpand(t, e)
		assert.Empty(t, m.Warnings.Strings())
		for _, v := range m.Variants {
			cfg := v.spec.Load
			assert.Equal(t, []int{1000, 1000, 23}, []int{cfg.Keys, cfg.ValueSize, int(cfg.KeySize)})
			if v.Role == results.RoleMeasured {
				assert.Equal(t, types, v.OperationTypes(), workload)
			}
		}
	}
}

func TestExplicitSettingsModifyAWorkload(t *testing.T) {
	e := mustLoad(t, "topology")
	require.NoError(t, set(e, "keys=5000"))
	require.NoError(t, set(e, "workload=ycsb-b"))
	require.NoError(t, vary(e, "value-size=100-200,1KiB"))
	m := mustExpand(t, e)
	assert.Equal(t, []string{
		"workload=ycsb-b is modified: keys=5000 replaces 1000, value-size varies instead of being 1KB",
	}, m.Warnings.Strings())
	want := map[string]string{"keys": "5000", "value-size": "100-200", "read-ratio": "0.95"}
	assert.Subset(t, m.Variants[0].Config, want)
}

func TestClientsOfAWorkload(t *testing.T) {
	file := func(text string) string {
		path := filepath.Join(t.TempDir(), "properties")
		require.NoError(t, os.WriteFile(path, []byte("recordcount=10\n"+text), 0o600))
		return path
	}
	for name, tt := range map[string]struct{ workload, set, vary, want string }{
		"a file has one, as in YCSB":     {workload: file(""), want: "1"},
		"or its threadcount":             {workload: file("threadcount=3"), want: "3"},
		"a flag wins":                    {workload: file(""), set: "clients=16", want: "16"},
		"so does a list":                 {workload: file(""), vary: "clients=8,16", want: "8"},
		"an open loop adds its own":      {workload: file(""), set: "rate=100", want: results.AutoClients},
		"a built-in one has the default": {workload: "ycsb-a", want: "64"},
	} {
		e := mustLoad(t, "load")
		require.NoError(t, set(e, "workload="+tt.workload))
		if tt.set != "" {
			require.NoError(t, set(e, tt.set))
		}
		if tt.vary != "" {
			require.NoError(t, vary(e, tt.vary))
		}
		m := mustExpand(t, e)
		assert.Equal(t, tt.want, m.Variants[0].Config["clients"], name)
		assert.Empty(t, m.Warnings.Strings(), name)
	}
}

func TestInvalidWorkloads(t *testing.T) {
	tooMany := filepath.Join(t.TempDir(), "properties")
	require.NoError(t, os.WriteFile(tooMany, []byte("\nrecordcount=2000000000"), 0o600))
	for fixed, want := range map[string]string{
		"workload: ycsb-g":                         "workload=ycsb-g: there is no such property file",
		"workload: " + tooMany:                     "line 2: recordcount=2000000000: keys=2000000000 exceeds the maximum",
		"workload: ycsb-a, op: put":                "op=put conflicts with workload=ycsb-a",
		"workload: ycsb-e, read-ratio: 0.5":        "add up to more than 1",
		"workload: ycsb-a, key-size: 8":            "key-order=hashed requires at least key-size=16",
		"workload: ycsb-f, large-value-size: 1MiB": "requires a workload of only puts and gets",
		"op: insert, key-size: 8":                  "inserts require at least key-size=10",
		"op: insert, key-distribution: latest":     "has no effect without operations on existing keys",
		"scan-ratio: 0.1":                          "scan-ratio=0.1 has no effect without op=mixed",
		"op: mixed, scan-length: 5":                "scan-length=5 has no effect without scans",
		"value-size: 1-8MiB, chunking: none":       "an entry with value-size=8MiB does not fit",
	} {
		_, err := expandFixed(t, fixed)
		assert.ErrorContains(t, err, want)
	}
}

func TestMemoryIncludesInserts(t *testing.T) {
	memory := func(duration time.Duration) float64 {
		e := parse(t, "name: x\nfixed: {op: insert, rate: 1000, value-size: 10KiB}")
		e.Measure.Duration = duration
		return float64(arithmetic.LocalMemory(mustExpand(t, e).Variants[0].spec)) / 3
	}
	assert.InEpsilon(t, 10*1000*10240, memory(11*time.Second)-memory(time.Second), 0.05)
}
