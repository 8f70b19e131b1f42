package profile

import (
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"testing"
	"time"

	"github.com/google/pprof/profile"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/internal/process"
)

// plantedSize is so far above the sampling interval that the profiler records every such allocation.
const plantedSize = 32 << 20

var planted []byte

func plantBeforeLoad() { planted = make([]byte, plantedSize) }
func plantGarbage()    { planted = make([]byte, plantedSize) }
func plantLive()       { planted = make([]byte, plantedSize) }

// shownBytes returns the bytes that pprof shows by default for a function in a saved profile.
func shownBytes(t *testing.T, p *Profiler, kind, function string) (total int64) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(p.dir.Path, "node1", results.ProfileFile(kind)))
	require.NoError(t, err)
	saved, err := profile.ParseData(data)
	require.NoError(t, err)
	index, err := saved.SampleIndexByName("")
	require.NoError(t, err)
	saved.FilterSamplesByName(regexp.MustCompile(function), nil, nil, nil)
	for _, sample := range saved.Sample {
		total += sample.Value[index]
	}
	return total
}

func collections() uint32 {
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return stats.NumGC
}

func TestMemoryProfilesNeedNoCollectionInTheWindow(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	debugPort := process.DebugServer(nil, http.NewServeMux(), nil).Handler
	p := newProfiler(t, &Options{Kind: results.ProfileMutex, Window: time.Hour}, debugPort.ServeHTTP)
	plantBeforeLoad()
	p.Prepare(t.Context())

	before := collections()
	interrupt := make(chan struct{})
	p.Start(t.Context(), interrupt)
	plantGarbage()
	plantLive()
	close(interrupt)
	p.wg.Wait()
	assert.Equal(t, before, collections(), "garbage collections")

	trial := &results.Trial{}
	p.Finish(t.Context(), trial)
	runtime.KeepAlive(planted)
	assert.Empty(t, trial.Warnings)
	assert.Zero(t, shownBytes(t, p, "allocs", "plantBeforeLoad"))
	assert.EqualValues(t, plantedSize, shownBytes(t, p, "allocs", "plantGarbage"))
	assert.EqualValues(t, plantedSize, shownBytes(t, p, "allocs", "plantLive"))
	assert.Zero(t, shownBytes(t, p, "heap", "plantGarbage"))
	assert.EqualValues(t, plantedSize, shownBytes(t, p, "heap", "plantLive"))
}
