package view

import (
	"encoding/json"
	"errors"
	"fmt"
	"html"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/runtest"
)

// serve requests a path from a handler for root.
func serve(t *testing.T, root, path string) *httptest.ResponseRecorder {
	t.Helper()
	w := httptest.NewRecorder()
	req := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil)
	NewHandler(root).ServeHTTP(w, req)
	return w
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, []byte(content), 0o600))
}

const secret = "not for the web"

// startServer serves a directory with a good run, a killed run without a report, a broken run and
// one of an older schema. A secret lies next to that directory. It returns a function that requests
// a path verbatim.
func startServer(t *testing.T, run *results.Run) (get func(path string) (*http.Response, string)) {
	t.Helper()
	parent := t.TempDir()
	root := filepath.Join(parent, "profiles")
	encoded, err := json.Marshal(run)
	require.NoError(t, err)
	for name, content := range map[string]string{
		"secret":                          secret,
		"profiles/good/run.json":          string(encoded),
		"profiles/good/report.html":       "<p>stale page",
		"profiles/killed #1?%41/run.json": string(encoded), // the name needs escaping in a URL
		"profiles/broken/run.json":        `{"schema":`,
		"profiles/old/run.json":           `{"schema": 5}`,
		"profiles/notes/todo.txt":         "not a run",
	} {
		writeFile(t, filepath.Join(parent, filepath.FromSlash(name)), content)
	}
	require.NoError(t, os.Symlink(filepath.Join(parent, "secret"), filepath.Join(root, "good", "link.txt")))

	server := httptest.NewServer(NewHandler(root))
	t.Cleanup(server.Close)
	return func(path string) (*http.Response, string) {
		t.Helper()
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil)
		require.NoError(t, err)
		req.URL.Opaque = path // keeps the client from cleaning the path
		resp, err := server.Client().Transport.RoundTrip(req)
		require.NoError(t, err)
		body, err := io.ReadAll(resp.Body)
		require.NoError(t, errors.Join(err, resp.Body.Close()))
		return resp, string(body)
	}
}

func TestHandler(t *testing.T) {
	r := &report.Report{Run: runtest.Planned(runtest.Chunking())}
	all.Analyze(r)
	get := startServer(t, r.Run)
	const killed = "/runs/killed%20%231%3F%2541/report.html"
	for _, tt := range []struct {
		path     string
		want     []string
		unwanted string
	}{
		{
			path: "/",
			want: []string{
				r.Run.Experiment.Name, r.Run.Environment.Commit[:7], r.Conclusions()[0].Text,
				"./runs/good/report.html", `".` + killed + `"`, "This run cannot be read.", "broken",
				"run.json has schema 5, but",
			},
			unwanted: "notes",
		},
		{
			path:     "/runs/good/report.html",
			want:     []string{r.Run.Experiment.Question, "go tool pprof -http=: "},
			unwanted: "stale page",
		},
		{path: killed, want: []string{"<!doctype html>", r.Run.Experiment.Question}, unwanted: "stale page"},
	} {
		resp, body := get(tt.path)
		assert.Equal(t, http.StatusOK, resp.StatusCode, tt.path)
		assert.Contains(t, resp.Header.Get("Content-Type"), "text/html", tt.path)
		for _, want := range tt.want {
			assert.Contains(t, html.UnescapeString(body), want, tt.path)
		}
		assert.NotContains(t, body, tt.unwanted, tt.path)

		policy := resp.Header.Get("Content-Security-Policy")
		assert.Contains(t, policy, "default-src 'none'", tt.path)
		assert.NotContains(t, policy, "script", tt.path)
	}
}

func TestIndexSaysWhatEachRunMeasured(t *testing.T) {
	root := t.TempDir()
	for _, run := range []*results.Run{runtest.Quick(), runtest.Chunking()} {
		runtest.Save(t, filepath.Join(root, run.Experiment.Name), run)
	}
	heading := regexp.MustCompile(`<h2><a href="[^"]*">([^<]*)</a>\s+<small class="soft">value-size=`)
	var got []string
	for _, match := range heading.FindAllStringSubmatch(serve(t, root, "/").Body.String(), -1) {
		got = append(got, match[1])
	}
	assert.ElementsMatch(t, []string{"chunk-size on raftkv", "quick on raftkv"}, got)
}

func TestIndexShowsAFailover(t *testing.T) {
	b := runtest.NewBuilder(3, results.ExperimentInfo{Name: "load", Repetitions: 1, DurationS: 5})
	b.AddMeasured(200, 4e6)
	b.AddTrials()
	maps.Copy(b.Run.Variants[0].Config, map[string]string{"target": "hashicorp", "events": "kill leader at 1s"})
	b.Run.Trials[0].DowntimeResult = results.DowntimeResult{DowntimeStartS: 1, DowntimeNs: 2140e6}
	root := t.TempDir()
	runtest.Save(t, filepath.Join(root, "run"), runtest.Plan(b.Run, design.Question{Kind: results.RunLoad}))
	index := serve(t, root, "/").Body.String()
	assert.Contains(t, index, ">load on hashicorp: kill leader at 1s</a>")
	assert.Contains(t, index, "<p>Downtime: 2.14 s. Throughput: ")
}

func TestIndexShowsFailures(t *testing.T) {
	root := t.TempDir()
	runtest.Save(t, filepath.Join(root, "run"), runtest.Chunking())
	page := serve(t, root, "/").Body.String()
	assert.Contains(t, page, "chunking=none failed: no operation was acknowledged")
}

// The index summarizes the newest runs, and only links to the others.
func TestIndexOfManyRuns(t *testing.T) {
	root := t.TempDir()
	for minute := range 51 {
		truncated := fmt.Sprintf(`{"experiment": {"name": "x"}, "started": "2026-01-01T00:%02d:00Z", "trials": [`, minute)
		writeFile(t, filepath.Join(root, fmt.Sprintf("run%02d", minute), rundir.RunFile), truncated)
	}
	index := serve(t, root, "/").Body.String()
	assert.Equal(t, maxDetailedRuns, strings.Count(index, "This run cannot be read."))
	newest, older, _ := strings.Cut(index, "Older runs")
	assert.Contains(t, newest, "run50")
	assert.Contains(t, older, `"./runs/run00/report.html"`)
	assert.Contains(t, older, `"./runs/run30/report.html"`)
}

// The pages show the progress of a run until it ends. Only the run's own page refreshes itself,
// because rendering the index would take CPU time from the run.
func TestRunInProgress(t *testing.T) {
	root := t.TempDir()
	dir, err := rundir.Create(filepath.Join(root, "now"))
	require.NoError(t, err)
	run := runtest.Planned(runtest.Chunking())
	run.Complete = false
	run.Ended = time.Time{}
	run.Trials = run.Trials[:30]
	require.NoError(t, dir.WriteRun(run))
	require.NoError(t, dir.WriteProgress([][2]string{{"trials", "31 to 40 of 90"}}))

	const page = "/runs/now/report.html"
	for _, path := range []string{"/", page} {
		w := serve(t, root, path)
		assert.Contains(t, w.Body.String(), "31 to 40 of 90", path)
		assert.Contains(t, w.Body.String(), "</html>", path)
		assert.Equal(t, path == page, strings.Contains(w.Body.String(), `<a href="../../">All runs`), path)
		assert.Equal(t, path == page, w.Header().Get("Refresh") != "", path)
	}

	dir.Close()
	for _, path := range []string{"/", page} {
		w := serve(t, root, path)
		assert.Contains(t, w.Body.String(), "Incomplete run", path)
		assert.Empty(t, w.Header().Get("Refresh"), path)
	}
}

// No path gives access to anything but the reports.
func TestPathTraversal(t *testing.T) {
	get := startServer(t, runtest.Chunking())
	for _, path := range []string{
		"/runs/good/../../secret", "/runs/good/..%2f..%2fsecret", "/runs/good/%2e%2e/%2e%2e/secret",
		"/runs/good/link.txt", "/runs/..%2f/secret", "/runs/../secret", "/runs/%2e%2e/secret",
		"/runs/good/..%5c..%5csecret", "/runs/good//etc/passwd", "/runs/good/%2fetc%2fpasswd",
		"/runs/notes/", "/runs/notes/todo.txt", "/runs/./todo.txt", "/runs/good/pprof", "/runs/good/pprof/",
		"/runs/good/nothing", "/runs/nothing/", "/runs/", "/secret", "/runs/good/run.json/",
		"/runs/broken/report.html", "/runs/good/a%00b",
	} {
		resp, body := get(path)
		assert.NotEqual(t, http.StatusOK, resp.StatusCode, path)
		assert.Less(t, resp.StatusCode, http.StatusInternalServerError, path)
		assert.NotContains(t, body, secret, path)
		assert.NotContains(t, body, "root:", path)
	}
}

// An overview is one entry of the index, and links lead down to each of its parts and back.
func TestLinksLeadInBothDirections(t *testing.T) {
	root := t.TempDir()
	plan := []rundir.OverviewPart{{Dir: "throughput"}, {Dir: "chunk-size"}}
	require.NoError(t, rundir.CreateOverview(filepath.Join(root, "all"), plan...))
	runtest.Save(t, filepath.Join(root, "all", "throughput"), runtest.Quick())
	runtest.Save(t, filepath.Join(root, "all", "chunk-size"), runtest.Chunking())
	runtest.Save(t, filepath.Join(root, "single"), runtest.Quick())
	assert.Equal(t, 2, strings.Count(serve(t, root, "/").Body.String(), "<h2>"))

	const index, single, whole = "/", "/runs/single/report.html", "/runs/all/report.html"
	const first, second = "/runs/all/throughput/report.html", "/runs/all/chunk-size/report.html"
	href := regexp.MustCompile(`<a href="([^"#]+)`)
	for from, want := range map[string][]string{
		index:  {single, whole, first, second},
		single: {index},
		whole:  {index, first, second},
		first:  {index, whole},
	} {
		var got []string
		for _, match := range href.FindAllStringSubmatch(serve(t, root, from).Body.String(), -1) {
			got = append(got, (&url.URL{Path: from}).ResolveReference(&url.URL{Path: match[1]}).Path)
		}
		slices.Sort(got)
		assert.ElementsMatch(t, want, slices.Compact(got), from)
	}
}

func TestOverviewIsServed(t *testing.T) {
	root := t.TempDir()
	dir := filepath.Join(root, "20261123-103000-overview-1f0c")
	require.NoError(t, rundir.CreateOverview(dir, rundir.OverviewPart{Dir: "throughput"}))
	prefix := "/runs/" + filepath.Base(dir)
	assert.Contains(t, serve(t, root, prefix+"/report.html").Body.String(), "no results yet")

	run := runtest.Quick()
	runtest.Save(t, filepath.Join(dir, "throughput"), run)
	require.NoError(t, rundir.LinkLatest(dir))
	index := serve(t, root, "/").Body.String()
	assert.Contains(t, index, prefix+"/report.html")
	assert.Equal(t, 1, strings.Count(index, "/throughput/report.html"), "the link must not list the runs again")
	assert.Contains(t, serve(t, root, prefix+"/report.html").Body.String(), `href="throughput/report.html"`)
	page := serve(t, root, prefix+"/throughput/report.html").Body.String()
	assert.Contains(t, html.UnescapeString(page), run.Experiment.Question)
	for _, path := range []string{prefix + "/%2e%2e/report.html", "/runs/%2e%2e/throughput/report.html"} {
		assert.NotEqual(t, http.StatusOK, serve(t, root, path).Code, path)
	}

	for _, name := range []string{"latest", "1f0c", dir} {
		found, err := rundir.Find(root, name)
		require.NoError(t, err)
		assert.Equal(t, dir, found, name)
	}
}
