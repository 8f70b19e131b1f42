package process

import (
	"net/http"
	"net/http/httptest"
	_ "net/http/pprof"
	"runtime"
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"

	labv1 "raftlab/proto/raftlab/lab/v1"
)

// The function that SetGOMAXPROCS returns restores the runtime's default, which follows the CPU
// limit. It restores the previous value only if the environment sets GOMAXPROCS.
func TestGOMAXPROCSFollowsTheLimit(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	runtime.SetDefaultGOMAXPROCS()
	limit := runtime.GOMAXPROCS(0)
	before := limit + 1
	for environment, want := range map[string]int{"": limit, strconv.Itoa(before): before} {
		t.Setenv("GOMAXPROCS", environment)
		runtime.GOMAXPROCS(before)
		SetGOMAXPROCS(limit + 2)()
		assert.Equal(t, want, runtime.GOMAXPROCS(0), "with GOMAXPROCS=%q", environment)
	}
}

func TestUsage(t *testing.T) {
	u := Usage(&labv1.UsageRequest{CollectGarbage: true})
	assert.Positive(t, u.GetCpuUserNanos()+u.GetCpuSystemNanos())
	assert.Positive(t, u.GetHeapLiveBytes())
}

func TestDebugServer(t *testing.T) {
	server := DebugServer(grpc.NewServer(), http.NewServeMux(), func(host string) bool { return host == "db" })
	for _, test := range []struct {
		host, path, site string
		want             int
	}{
		{"db", "/debug/pprof/mutex?rate=5", "", http.StatusOK},
		{"127.0.0.1:1", "/debug/pprof/block?rate=0", "", http.StatusOK},
		{"localhost", "/debug/pprof/mutex?rate=often", "", http.StatusBadRequest},
		{"example.org", "/debug/pprof/", "", http.StatusForbidden},
		{"db", "/debug/pprof/", "cross-site", http.StatusForbidden},
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, test.path, nil)
		r.Host = test.host
		r.Header.Set("Sec-Fetch-Site", test.site)
		w := httptest.NewRecorder()
		server.Handler.ServeHTTP(w, r)
		require.Equal(t, test.want, w.Code, "%+v", test)
	}
	runtime.SetMutexProfileFraction(0)
}
