package report

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/results"
)

// contentSecurityPolicy allows inline styles and the search form, but no scripts and no requests.
const contentSecurityPolicy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; " +
	"base-uri 'none'; form-action 'self'"

// maxDetailedRuns is the number of runs that the index summarizes. It only links to older ones,
// because loading a run takes milliseconds.
const maxDetailedRuns = 20

// NewHandler returns a handler that serves the runs in the directory root:
//
//	/?find=WORDS              the runs that match all words, newest first
//	/runs/NAME/report.html    the report of a run, or its progress while it is running
//
// It reads the runs anew for each request. They may be untrusted, so the pages load no other
// resources, and no path can escape root.
func NewHandler(root string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, req *http.Request) {
		serveIndex(w, root, req.FormValue("find"))
	})
	mux.HandleFunc("GET /runs/{run}/"+HTMLFile, func(w http.ResponseWriter, req *http.Request) {
		serveReport(w, root, req.PathValue("run"))
	})
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", contentSecurityPolicy)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Cache-Control", "no-store") // runs are added, updated and deleted at any time
		mux.ServeHTTP(w, req)
	})
}

// indexPage is the data of index.gohtml.
type indexPage struct {
	Root  string
	Query string
	Runs  []indexEntry
	Older []string // names of the runs beyond maxDetailedRuns
}

// indexEntry is one run in the index. Either Report or Error is set.
type indexEntry struct {
	Name  string
	Error string
	*Report
}

// matches reports whether every word of the query occurs in the run's name, question, workload,
// conclusions or failures, ignoring case.
func (e *indexEntry) matches(query string) bool {
	fields := []string{e.Name, e.Error}
	if e.Report != nil {
		fields = append(fields, e.workload(), e.Run.Experiment.Name, e.Run.Experiment.Question)
		for _, c := range e.conclusions() {
			fields = append(fields, c.String())
		}
		fields = append(fields, e.failures()...)
	}
	text := strings.ToLower(strings.Join(fields, " "))
	for word := range strings.FieldsSeq(strings.ToLower(query)) {
		if !strings.Contains(text, word) {
			return false
		}
	}
	return true
}

// workload summarizes what a run measured: its targets, and the settings that they share.
func (r *Report) workload() string {
	targets := r.valuesOf("target")
	if i := slices.Index(targets, ""); i >= 0 {
		targets[i] = results.TargetRaftkv
	}
	settings := slices.DeleteFunc(r.fixedSettings(), func(p property) bool { return p.Name == "target" })
	return joinNonEmpty(", ", humanize.List(targets), formatProperties(settings))
}

func serveIndex(w http.ResponseWriter, root, query string) {
	dirs, err := results.ListRuns(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	page := indexPage{Root: root, Query: query}
	for _, dir := range slices.Backward(dirs) {
		entry := indexEntry{Name: filepath.Base(dir)}
		if len(page.Runs) == maxDetailedRuns {
			page.Older = append(page.Older, entry.Name)
			continue
		}
		if entry.Report, err = loadRun(dir, false); err != nil {
			entry.Error = err.Error()
		}
		if entry.matches(query) {
			page.Runs = append(page.Runs, entry)
		}
	}
	serveTemplate(w, "index.gohtml", page)
}

// serveReport serves the report of a run or, while it is running, a page that refreshes itself.
func serveReport(w http.ResponseWriter, root, name string) {
	isSingleElement := name != "." && name != ".." && name == filepath.Base(name)
	dir := filepath.Join(root, name)
	if !isSingleElement || !isRegularFile(filepath.Join(dir, results.RunFile)) {
		http.Error(w, http.StatusText(http.StatusNotFound), http.StatusNotFound)
		return
	}
	r, err := Load(dir)
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	if r.Progress == nil {
		serveTemplate(w, "page.gohtml", r)
		return
	}
	w.Header().Set("Refresh", "2")
	serveTemplate(w, "running.gohtml", r)
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path) //nolint:gosec // the caller has validated the path
	return err == nil && info.Mode().IsRegular()
}

// serveTemplate writes a page. An error truncates it, since the status has been sent by then.
func serveTemplate(w http.ResponseWriter, name string, data any) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = templates.ExecuteTemplate(w, name, data)
}
