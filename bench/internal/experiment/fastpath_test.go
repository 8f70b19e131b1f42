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
		if v.Settings.Uses(fastPathKey) {
			values = append(values, v.Config[fastPathKey])
		}
	}
	return values
}

// In a built-in experiment, variants differ in their use of the fast path only if their names say
// so.
func TestBuiltInExperimentsPinFastPath(t *testing.T) {
	for _, name := range Names() {
		m := mustExpand(t, mustLoad(t, name))
		paths := map[string]bool{}
		for _, v := range m.Variants {
			if v.Settings.Uses(fastPathKey) && !strings.Contains(v.Name, fastPathKey) {
				paths[v.Config[fastPathKey]] = true
			}
		}
		assert.LessOrEqual(t, len(paths), 1, name)
	}
}

func TestVaryPinsFastPath(t *testing.T) {
	const (
		plain   = "{name: plain}"
		ranking = "{name: ranking, each: {codec: proto, peer-transport: unary}}"
	)
	for _, tt := range []struct{ source, set, vary, want, skipped string }{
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
		e := parse(t, tt.source)
		e.SkipAA = true
		if tt.set != "" {
			require.NoError(t, e.Set(fastPathKey, tt.set))
		}
		require.NoError(t, vary(e, tt.vary))
		m := mustExpand(t, e)
		assert.Equal(t, tt.want, strings.Join(fastPaths(m), " "), tt.vary)
		assert.True(t, m.Variants[0].Baseline, tt.vary)
		assert.Contains(t, formatMatrix(m), tt.skipped, tt.vary)
	}
}

// The flag is omitted if it equals the default, so that builds that predate it can still be
// measured.
func TestFastPathFlagIsPassedOnlyIfNeeded(t *testing.T) {
	e := parse(t, "{name: plain, vary: {compression: [none, gzip]}}")
	m := mustExpand(t, e)
	flags := func(s Settings) string { return strings.Join(cluster.ServerFlags(s.Node), " ") }
	assert.Contains(t, flags(m.Variants[0].Settings), "--peer-fast-path=off")
	assert.NotContains(t, flags(m.Variants[1].Settings), fastPathKey)
	assert.NotContains(t, flags(DefaultSettings(targets).Effective()), fastPathKey)
}
