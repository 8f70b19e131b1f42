package profiles_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report/profiles"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
)

// encodeProfile returns a CPU profile in which each sample is in the given function, and then in
// callees of its own.
func encodeProfile(t *testing.T, function string, samples int) []byte {
	t.Helper()
	p := &profile.Profile{
		SampleType:    []*profile.ValueType{{Type: "samples", Unit: "count"}, {Type: "cpu", Unit: "nanoseconds"}},
		DurationNanos: 10e9,
	}
	add := func(name string) *profile.Location {
		f := &profile.Function{ID: uint64(len(p.Function) + 1), Name: name}
		location := &profile.Location{ID: f.ID, Line: []profile.Line{{Function: f}}}
		p.Function = append(p.Function, f)
		p.Location = append(p.Location, location)
		return location
	}
	caller := add(function)
	for i := range samples {
		callee := add(fmt.Sprint("main.f", i))
		stack := []*profile.Location{callee, callee, callee, caller}
		p.Sample = append(p.Sample, &profile.Sample{Location: stack, Value: []int64{1, 10e6}})
	}
	var data bytes.Buffer
	require.NoError(t, p.Write(&data))
	return data.Bytes()
}

// pageWithProfile returns the page of a run whose baseline has recorded some samples, and has the
// given data as its profile.
func pageWithProfile(t *testing.T, samples int64, data []byte) string {
	t.Helper()
	r := profiledReport(func(baseline, _ *results.Trial) { baseline.LeaderProfile.Samples = samples })
	r.Dir = t.TempDir()
	require.NoError(t, os.MkdirAll(profiles.LeaderDir(r), 0o700))
	require.NoError(t, os.WriteFile(filepath.Join(profiles.LeaderDir(r), results.CPUProfileFile), data, 0o600))
	return reporttest.RenderHTML(t, r)
}

func TestFlameGraph(t *testing.T) {
	page := pageWithProfile(t, 1000, encodeProfile(t, "go.etcd.io/raft/v3.(*raft).Step", 1000))
	for _, want := range []string{
		"Flame graph of the leader with batching=greedy",
		"1,000 samples in 10 s.",
		`class="layer-raft" title="100% (1000 samples) · raft/v3.(*raft).Step · Raft and its log"`,
		"<b>raft.Step</b>",
		"Raft and its log 40%</li>",
		"other code</li>",                          // the color of the root
		"There is no flame graph of batching=none", // its file is missing
	} {
		assert.Contains(t, page, want)
	}
	assert.LessOrEqual(t, strings.Count(page, "<label"), 1+profiles.MaxFrames)
	for layer := range profiles.LayerNames {
		assert.Contains(t, page, fmt.Sprintf(".%s {", profiles.LayerStyle(string(layer))), "each layer needs a color")
	}

	page = pageWithProfile(t, 30, encodeProfile(t, "main.main", 30))
	assert.Contains(t, page, "<b>main</b>", "a short run has a flame graph too")
	assert.Contains(t, page, "has only 30 samples")
}

func TestFlameGraphOfUntrustedProfile(t *testing.T) {
	page := pageWithProfile(t, 1000, encodeProfile(t, `"><img src=x onerror=alert>`+strings.Repeat("x", 1e6), 1000))
	assert.Empty(t, reporttest.ActiveContent(t, page))
	assert.Contains(t, page, "&lt;img src=x")
	assert.Less(t, len(page), 500_000)

	compress := func(data []byte) []byte {
		var compressed bytes.Buffer
		w := gzip.NewWriter(&compressed)
		_, err := w.Write(data)
		require.NoError(t, err)
		require.NoError(t, w.Close())
		return compressed.Bytes()
	}
	for want, data := range map[string][]byte{
		"larger than 16 MiB":                compress(make([]byte, profiles.MaxProfileSize+1)),
		"compressed twice":                  compress(encodeProfile(t, "main.main", 1000)),
		"not the one that the run recorded": encodeProfile(t, "main.main", 0),
	} {
		assert.Contains(t, pageWithProfile(t, 1000, data), want)
	}
}
