package lab

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/fakestore"
)

// The warning about the shell's variables advises only flags that the target accepts.
func TestWithheldVariablesBecomeFlags(t *testing.T) {
	type etcdSettings struct {
		GOGC int `setting:"gogc"`
	}
	for _, test := range []struct{ target, variables, remedy string }{
		{
			target:    "raftkv",
			variables: "GOGC=77 GOMAXPROCS=1 GOMEMLIMIT=1GiB",
			remedy:    "; use --set gogc=77 --set gomaxprocs=1 --set memory-limit=1GiB",
		},
		{target: "raftkv", variables: "GOGC=off GOMEMLIMIT=1MiB GODEBUG=gctrace=1"},
		{target: "etcd", variables: "GOGC=77 GOMEMLIMIT=1GiB", remedy: "; use --set gogc=77"},
	} {
		targets := experiment.NewRegistry()
		require.NoError(t, targets.AddSystem(fakestore.Stub("etcd", &etcdSettings{})))
		e, err := experiment.Parse([]byte("name: x\nfixed: {target: "+test.target+"}"), "x.yaml", targets)
		require.NoError(t, err)
		m, err := experiment.Expand(e)
		require.NoError(t, err)
		w := warning.EnvWithheld.New("variables", test.variables,
			"flags", m.Variants[0].EquivalentFlags(strings.Fields(test.variables)))
		assert.Equal(t, w.Fact()+test.remedy, w.String())
	}
}
