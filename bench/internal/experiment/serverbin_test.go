package experiment

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
)

func TestServerBinAxis(t *testing.T) {
	e := parse(t, "name: x\nceiling: none\nfixed: {topology: processes}\nvary: {clients: [1, 2]}\nbaseline: {clients: 1}\n")
	values := []string{"old/raftkv", "./new//raftkv"}
	require.NoError(t, e.SetVary("server-bin", values))
	assert.Equal(t, "new/raftkv", values[1], "a gate compares with the values of SetVary")
	m, err := Expand(e)
	require.NoError(t, err)
	want := `axes clients server-bin
v01 clients=1/server-bin=old/raftkv baseline
v02 clients=1/server-bin=new/raftkv against v01
v03 clients=2/server-bin=old/raftkv baseline
v04 clients=2/server-bin=new/raftkv against v03
v05 clients=1/server-bin=old/raftkv/arm=aa aa against v01
`
	assert.Equal(t, "", cmp.Diff(want, matrixText(m)))
	bin := m.Variants[1].Settings.Cluster.ServerBin
	require.Equal(t, "new/raftkv", bin, "starts %q", bin)
	require.True(t, m.Variants[1].Settings.StartsServer(), "starts %q", bin)
}

func TestServerBinFaults(t *testing.T) {
	e := parse(t, "name: x\n")
	require.EqualError(t, e.SetVary("server-bin", []string{"a", "./a"}), "--vary server-bin: lists a twice")
	require.EqualError(t, e.SetVary("server-bin", []string{"a", ""}), "--vary server-bin: server-bin names no program")
}

// --vary asks which value is best. Load and the settings of a ranking leave the question as it is.
func TestBaselineOfVary(t *testing.T) {
	for args, want := range map[string]string{
		"quick batching=greedy,none":                            "7x2 [{batching greedy}]",
		"quick batching=greedy,none calls=unary,batched":        "4x4 [{batching greedy} {calls unary}]",
		"quick server-bin=a,b codec=zero-copy,proto":            "14x2 [{server-bin a}]",
		"quick clients=2,4":                                     "4x2.5 [{calls unary-raw}]",
		"quick codec=proto":                                     "4x1.75 [{calls unary-raw}]",
		"chunk-size chunk-size=1KiB,2KiB":                       "2x2 [{chunk-size 1KiB}]",
		"large-values grpc-window=8MiB,2MiB server-bin=old,new": "2x2 [{server-bin old}]",
		"large-values lanes=split,shared": "1x8 [{grpc-window 8MiB} {grpc-write-buffer 0} {chunk-size 0} " +
			"{codec zero-copy} {peer-transport stream} {lanes split}]",
	} {
		words := strings.Fields(args)
		e, err := Load(words[0])
		require.NoError(t, err)
		for _, w := range words[1:] {
			key, values, _ := strings.Cut(w, "=")
			require.NoError(t, e.SetVary(key, strings.Split(values, ",")))
		}
		m, err := Expand(e)
		require.NoError(t, err)
		measured, baselines := 0.0, 0.0
		for _, v := range m.Variants {
			if v.Role == results.RoleMeasured {
				measured++
			}
			if v.Baseline {
				baselines++
			}
		}
		assert.Equal(t, want, fmt.Sprintf("%vx%v %v", baselines, measured/baselines, e.Baseline), args)
	}
}
