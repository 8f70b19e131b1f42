package experiment

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
)

// fastPaths returns the value of peer-fast-path in each variant that has peers.
func fastPaths(m *Matrix) (values []string) {
	for _, v := range m.Variants {
		if v.Settings.uses(fastPathKey) {
			values = append(values, v.Config[fastPathKey])
		}
	}
	return values
}

// In the built-in experiments, a variant's path differs from its baseline's only if its name says so.
func TestExperimentsHoldTheFastPath(t *testing.T) {
	for _, name := range Names() {
		e, err := Load(name)
		require.NoError(t, err)
		m, err := Expand(e)
		require.NoError(t, err)
		paths := map[string]bool{}
		for _, v := range m.Variants {
			if v.Settings.uses(fastPathKey) && !strings.Contains(v.Name, fastPathKey) {
				paths[v.Config[fastPathKey]] = true
			}
		}
		assert.LessOrEqual(t, len(paths), 1, name)
	}
}

func TestVaryHoldsTheFastPath(t *testing.T) {
	const (
		plain   = "{name: plain, ceiling: none}"
		ranking = "{name: ranking, ceiling: none, each: {codec: proto, peer-transport: unary}}"
	)
	for _, test := range []struct{ source, set, vary, want, skipped string }{
		{source: plain, vary: "chunking=fragment,none,raft,reactive", want: "on on on on"},
		{source: plain, vary: "codec=zero-copy,proto", want: "on on"},
		{source: plain, vary: "grpc-server=inline,grpc-go", want: "on on"},
		{source: plain, vary: "compression=none,gzip", want: "off off"},
		{source: plain, vary: "peer-transport=stream,unary", want: "off off"},
		{source: plain, vary: "peer-fast-path=on,off", want: "on off"},
		{
			source: plain, set: "on", vary: "compression=none,gzip", want: "on",
			skipped: "peer-fast-path=on can't be combined with compression=gzip",
		},
		{source: ranking, vary: "lanes=shared", want: "off off off off"},
		{
			source: ranking, vary: "peer-fast-path=off", want: "on on off",
			skipped: "peer-fast-path=on can't be combined with peer-transport=unary",
		},
	} {
		e := parse(t, test.source)
		e.SkipAA = true
		if test.set != "" {
			require.NoError(t, e.Set(fastPathKey, test.set))
		}
		key, values, _ := strings.Cut(test.vary, "=")
		require.NoError(t, e.SetVary(key, strings.Split(values, ",")))
		m, err := Expand(e)
		require.NoError(t, err, test.vary)
		assert.Equal(t, test.want, strings.Join(fastPaths(m), " "), test.vary)
		assert.True(t, m.Variants[0].Baseline, test.vary)
		assert.Contains(t, matrixText(m), test.skipped, test.vary)
	}
}

// A build without the flag can be measured as long as the setting means what its default does.
func TestFastPathFlagIsPassedOnlyIfNeeded(t *testing.T) {
	e := parse(t, "{name: plain, ceiling: none, vary: {compression: [none, gzip]}}")
	m, err := Expand(e)
	require.NoError(t, err)
	flags := func(s Settings) string { return strings.Join(cluster.ServerFlags(s.Node), " ") }
	assert.Contains(t, flags(m.Variants[0].Settings), "--peer-fast-path=off")
	assert.NotContains(t, flags(m.Variants[1].Settings), fastPathKey)
	assert.NotContains(t, flags(DefaultSettings().effective()), fastPathKey)
}
