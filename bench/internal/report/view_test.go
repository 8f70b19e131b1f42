package report

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// killed is a run without a report. In a URL, its name needs escapes.
const killed = "killed #1?%41"

// viewed serves a folder with a run, a killed and a broken one, and a secret beside them. It
// returns how to ask for a path.
func viewed(t *testing.T) (run *results.Run, get func(path string) (*http.Response, string)) {
	t.Helper()
	outer := t.TempDir()
	root := filepath.Join(outer, "profiles")
	d := chunkLike()
	raw, err := json.Marshal(d.Run)
	require.NoError(t, err)
	for name, content := range map[string]string{
		"secret":                           "not for the web",
		"profiles/good/run.json":           string(raw),
		"profiles/good/report.html":        "<p>without the run",
		"profiles/" + killed + "/run.json": string(raw),
		"profiles/broken/run.json":         `{"schema":`,
		"profiles/notes/todo.txt":          "no run",
	} {
		path := filepath.Join(outer, filepath.FromSlash(name))
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	require.NoError(t, os.Symlink(filepath.Join(outer, "secret"), filepath.Join(root, "good", "link.txt")))
	server := httptest.NewServer(NewHandler(root))
	t.Cleanup(server.Close)
	return d.Run, func(path string) (*http.Response, string) {
		t.Helper()
		// The path as it is: a client would clean it.
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
		require.NoError(t, err)
		req.URL.Opaque = path
		resp, err := server.Client().Transport.RoundTrip(req)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, errors.Join(err, resp.Body.Close()))
		return resp, string(body)
	}
}

func TestView(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	run, get := viewed(t)
	sentence := analysis.Summarize(run).Results[0].Sentence
	for _, c := range []struct {
		path, kind string
		want       []string
		not        string
	}{
		{"/", "text/html", []string{run.Experiment.Name, run.Environment.Commit[:7], "./runs/good/report.html", `"./runs/killed%20%231%3F%2541/report.html"`, "Cannot be read.", "broken"}, "notes"},
		{"/runs/good/report.html", "text/html", []string{run.Experiment.Question, "go tool pprof -http=: "}, "without the run"},
		{"/runs/killed%20%231%3F%2541/report.html", "text/html", []string{"<!doctype html>", run.Experiment.Question}, "without the run"},
	} {
		resp, body := get(c.path)
		if resp.StatusCode != http.StatusOK || !strings.HasPrefix(resp.Header.Get("Content-Type"), c.kind) {
			t.Errorf("%s: %s, %s", c.path, resp.Status, resp.Header.Get("Content-Type"))
		}
		for _, w := range c.want {
			assert.Contains(t, body, w, "%s lacks %q", c.path, w)
		}
		if c.not != "" && strings.Contains(body, c.not) {
			t.Errorf("%s shows %q", c.path, c.not)
		}
		policy := resp.Header.Get("Content-Security-Policy")
		require.Contains(t, policy, "default-src 'none'", "%s may load things", c.path)
		require.NotContains(t, policy, "script", "%s may load things", c.path)
	}
	_, body := get("/")
	assert.Contains(t, body, strings.Fields(sentence)[0], "the list lacks the answer %q", sentence)
}

// TestFind: the list says what a run measured, and shows the runs with all words of a search.
func TestFind(t *testing.T) {
	root := t.TempDir()
	for _, d := range []*Report{loaded(), chunkLike()} {
		folder, err := results.CreateRunDir(filepath.Join(root, d.Run.Experiment.Name))
		require.NoError(t, err)
		require.NoError(t, folder.WriteRun(d.Run))
		folder.Close()
	}
	for find, want := range map[string][]string{"": {"chunk-size", "quick"}, "raftkv 256+fragment": {"chunk-size"}, "Lone+put": {"quick"}, "etcd": nil} {
		w := httptest.NewRecorder()
		NewHandler(root).ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost/?find="+strings.ReplaceAll(find, " ", "+"), nil))
		var got []string
		for _, m := range regexp.MustCompile(`<h2><a href="[^"]*">([^<]*)</a> <small class="soft">raftkv, value-size `).FindAllStringSubmatch(w.Body.String(), -1) {
			got = append(got, m[1])
		}
		slices.Sort(got)
		assert.Equal(t, want, got, find)
	}
}

// TestViewOfManyRuns: the newest runs are described, the others are names.
func TestViewOfManyRuns(t *testing.T) {
	root := t.TempDir()
	add := func(minute int) {
		dir := filepath.Join(root, fmt.Sprintf("run%02d", minute))
		cut := fmt.Sprintf(`{"experiment": {"name": "x"}, "started": "2026-01-01T00:%02d:00Z", "trials": [`, minute)
		if err := errors.Join(os.Mkdir(dir, 0o700), os.WriteFile(filepath.Join(dir, results.RunFile), []byte(cut), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	handler := NewHandler(root)
	get := func(path string) string {
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
		return w.Body.String()
	}
	for i := range 51 {
		add(i)
	}
	list := get("/")
	n := strings.Count(list, "Cannot be read.")
	assert.EqualValues(t, maxDetailedRuns, n, "the list describes %d runs", n)
	newest, older, _ := strings.Cut(list, "Older runs")
	require.Contains(t, newest, "run50", "the order is wrong:\n%s", list)
	require.Contains(t, older, `"./runs/run00/report.html"`, "the order is wrong:\n%s", list)
	require.Contains(t, older, `"./runs/run30/report.html"`, "the order is wrong:\n%s", list)
}

// TestViewOfRunning: pages follow a run until it ends.
func TestViewOfRunning(t *testing.T) {
	root := t.TempDir()
	folder, err := results.CreateRunDir(filepath.Join(root, "now"))
	require.NoError(t, err)
	run := chunkLike().Run
	run.Complete, run.Ended, run.Trials = false, time.Time{}, run.Trials[:30]
	require.NoError(t, folder.WriteRun(run))
	require.NoError(t, folder.WriteProgress([][2]string{{"trials", "31 to 40 of 90"}}))
	handler := NewHandler(root)
	for _, want := range []string{"31 to 40 of 90", "Incomplete run"} {
		for _, path := range []string{"/", "/runs/now/report.html"} {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
			assert.Contains(t, w.Body.String(), want, path)
			follows := want != "Incomplete run" && path != "/" // a list of many runs would take CPU from this one
			assert.Equal(t, follows, w.Header().Get("Refresh") != "", path)
		}
		folder.Close()
	}
}

// Nothing but the runs' own files can be had, by whatever path.
func TestViewStaysInside(t *testing.T) {
	if testing.Short() {
		t.Skip("takes seconds: left out by -short")
	}
	_, get := viewed(t)
	for _, path := range []string{
		"/runs/good/../../secret", "/runs/good/..%2f..%2fsecret", "/runs/good/%2e%2e/%2e%2e/secret", "/runs/good/link.txt",
		"/runs/..%2f/secret", "/runs/../secret", "/runs/%2e%2e/secret", "/runs/good/..%5c..%5csecret", "/runs/good//etc/passwd",
		"/runs/good/%2fetc%2fpasswd", "/runs/notes/", "/runs/notes/todo.txt", "/runs/./todo.txt", "/runs/good/pprof", "/runs/good/pprof/",
		"/runs/good/nothing", "/runs/nothing/", "/runs/", "/secret", "/runs/good/run.json/", "/runs/broken/report.html", "/runs/good/a%00b",
	} {
		resp, body := get(path)
		if resp.StatusCode == http.StatusOK || strings.Contains(body, "not for the web") || strings.Contains(body, "root:") {
			t.Errorf("%s: %s, %.60q", path, resp.Status, body)
		}
		if resp.StatusCode >= 500 {
			t.Errorf("%s: %s", path, resp.Status)
		}
	}
}
