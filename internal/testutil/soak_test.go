package testutil

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestVariablesSelectSeedsAndSizes(t *testing.T) {
	for name, tt := range map[string]struct {
		soak, seed   string
		wantSeeds    []uint64
		wantSize     string
		wantAllFixed bool
	}{
		"by default":         {wantSeeds: []uint64{5, 2}, wantSize: "usual", wantAllFixed: true},
		"soak switched off":  {soak: "0", wantSeeds: []uint64{5, 2}, wantSize: "usual", wantAllFixed: true},
		"one seed":           {seed: "0", wantSeeds: []uint64{0}, wantSize: "usual"},
		"soak from one seed": {soak: "1", seed: "70", wantSeeds: []uint64{70, 71, 72}, wantSize: "soak"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Setenv(soakVariable, tt.soak)
			t.Setenv(seedVariable, tt.seed)
			var seeds []uint64
			ranAllFixed := ForSeeds(t, []uint64{5, 2}, 3, func(_ *testing.T, seed uint64) { seeds = append(seeds, seed) })
			assert.Equal(t, tt.wantSeeds, seeds)
			assert.Equal(t, tt.wantAllFixed, ranAllFixed)
			assert.Equal(t, tt.wantSize, SoakSize(t, "usual", "soak"))
		})
	}
}

// failedTest is a test that has failed, and keeps its log.
type failedTest struct {
	testing.TB
	name string
	log  []any
}

func (f *failedTest) Name() string         { return f.name }
func (*failedTest) Failed() bool           { return true }
func (*failedTest) Cleanup(cleanup func()) { cleanup() }
func (f *failedTest) Log(arguments ...any) { f.log = append(f.log, arguments...) }

func TestFailureLogsTheCheapestCommand(t *testing.T) {
	t.Setenv(soakVariable, "1")
	t.Cleanup(func() { repeatable.names = nil })
	subtest := &failedTest{TB: t, name: "TestLoad/rate=1.5"}
	parent := &failedTest{TB: t, name: "TestLoad"}
	SkipUnlessSoak(subtest)
	SkipUnlessSoak(parent)

	require.Len(t, subtest.log, 1)
	assert.Contains(t, subtest.log[0], "RAFTLAB_SOAK=1 go test raftlab/internal/testutil ")
	assert.Contains(t, subtest.log[0], ` -run '^TestLoad$/^rate=1\.5$'`)
	assert.Empty(t, parent.log)
}
