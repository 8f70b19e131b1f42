package selfprofile

import (
	"net/http"
	"net/http/httptest"
	_ "net/http/pprof"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"

	"github.com/google/pprof/profile"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	"raftlab/internal/process"
)

// debugPage requests a page of this process's debug port.
func debugPage(t *testing.T, path string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/debug/pprof/"+path, nil)
	process.DebugServer(grpc.NewServer(), http.NewServeMux(), nil).Handler.ServeHTTP(w, r)
	return w
}

// Each kind yields a file of its type, and the debug port does not interfere with it.
func TestKinds(t *testing.T) {
	for kind, sampleType := range map[string]string{
		"cpu": "cpu", "mem": "alloc_space", "block": "delay", "mutex": "delay", "trace": "",
	} {
		flags := Flags{Kind: kind, Dir: filepath.Join(t.TempDir(), "new")}
		started, err := flags.Start()
		require.NoError(t, err)
		_, err = flags.Start()
		require.ErrorContains(t, err, "already recording")

		switch kind {
		case "cpu":
			assert.Contains(t, debugPage(t, "profile?seconds=1").Body.String(), "runs with --profile cpu")
		case "trace":
			assert.Contains(t, debugPage(t, "trace").Body.String(), "runs with --profile trace")
		case "mutex":
			assert.Equal(t, http.StatusOK, debugPage(t, "mutex?rate=0").Code)
			assert.Equal(t, 1, runtime.SetMutexProfileFraction(-1), "the sampling rate")
		case "mem":
			assert.Positive(t, runtime.MemProfileRate)
		}
		require.NoError(t, started.Stop())
		assert.Empty(t, process.Profiling())

		data, err := os.ReadFile(started.Path)
		require.NoError(t, err)
		if kind == "trace" {
			assert.Regexp(t, `^go 1\.\d+ trace`, string(data[:16]))
			continue
		}
		p, err := profile.ParseData(data)
		require.NoError(t, err, kind)
		assert.Equal(t, sampleType, p.SampleType[1].Type, kind)
	}
}

var planted []byte

func plantAllocation() { planted = make([]byte, 1<<20) }

// The runtime publishes samples only at a garbage collection, which a short run may never need.
func TestMemoryProfileHasTheLastAllocation(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	flags := Flags{Kind: "mem", Dir: t.TempDir()}
	started, err := flags.Start()
	require.NoError(t, err)
	plantAllocation()
	require.NoError(t, started.Stop())

	data, err := os.ReadFile(started.Path)
	require.NoError(t, err)
	p, err := profile.ParseData(data)
	require.NoError(t, err)
	p.FilterSamplesByName(regexp.MustCompile("plantAllocation"), nil, nil, nil)
	require.Len(t, p.Sample, 1)
	for _, sampleType := range []string{"alloc_space", "inuse_space"} {
		index, err := p.SampleIndexByName(sampleType)
		require.NoError(t, err)
		assert.GreaterOrEqual(t, p.Sample[0].Value[index], int64(len(planted)), sampleType)
	}
}

func TestInvalidFlags(t *testing.T) {
	for args, want := range map[string]string{
		"--profile heap":  `profile="heap" is not one of cpu, mem, block, mutex, trace`,
		"--profile=":      `profile="" is not one of`,
		"--profile-dir x": "profile-dir=x has no effect without --profile",
		"--profile cpu --profile-dir /dev/null/x": "profile-dir=/dev/null/x is not a writable directory",
	} {
		var f Flags
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		f.Register(flags, "the test")
		require.NoError(t, flags.Parse(strings.Fields(args)))
		err := f.Validate(flags)
		if err == nil {
			_, err = f.Start()
		}
		require.ErrorContains(t, err, want)
	}
}
