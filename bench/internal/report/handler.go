package report

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/doc"
	"raftlab/bench/internal/humanize"
	"raftlab/bench/internal/report/phrase"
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
//	/?find=WORDS                   the runs that match all words, newest first
//	/runs/NAME/report.html         the report of a run or an overview, or the progress of a run
//	/runs/NAME/PART/report.html    the same for one of the runs of an overview
//
// It reads the runs anew for each request. They may be untrusted, so the pages load no other
// resources, and no path can escape root.
func NewHandler(root string, load, loadBrief Loader) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, req *http.Request) {
		serveIndex(w, root, req.FormValue("find"), loadBrief)
	})
	mux.HandleFunc("GET /runs/{run}/"+HTMLFile, func(w http.ResponseWriter, req *http.Request) {
		serveReport(w, root, req.PathValue("run"), load)
	})
	mux.HandleFunc("GET /runs/{overview}/{run}/"+HTMLFile, func(w http.ResponseWriter, req *http.Request) {
		name := req.PathValue("overview")
		if !isPathElement(name) || !results.IsOverview(filepath.Join(root, name)) {
			http.Error(w, http.StatusText(http.StatusNotFound), http.StatusNotFound)
			return
		}
		serveReport(w, filepath.Join(root, name), req.PathValue("run"), load)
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
	Name     string // the slash-separated path below the root
	Overview string // the name of the overview that the run belongs to, if any
	Error    string
	*Report
}

// matches reports whether every word of the query occurs in the run's name, question, workload,
// conclusions or failures, ignoring case.
func (e *indexEntry) matches(query string) bool {
	fields := []string{e.Name, e.Error}
	if e.Report != nil {
		fields = append(fields, e.workload(), e.Run.Experiment.Name, e.Run.Experiment.Question)
		for _, c := range e.Conclusions() {
			fields = append(fields, c.String())
		}
		fields = append(fields, e.Findings.Failures...)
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
	targets := r.ValuesOf("target")
	if i := slices.Index(targets, ""); i >= 0 {
		targets[i] = results.TargetRaftkv
	}
	settings := slices.DeleteFunc(r.fixedSettings(), func(p doc.Property) bool { return p.Name == "target" })
	return phrase.Join(", ", humanize.List(targets), formatProperties(settings))
}

func serveIndex(w http.ResponseWriter, root, query string, load Loader) {
	dirs, err := results.ListRuns(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	page := indexPage{Root: root, Query: query}
	for _, dir := range slices.Backward(dirs) {
		entry := indexEntry{Name: filepath.Base(dir)}
		if parent := filepath.Dir(dir); parent != filepath.Clean(root) {
			entry.Overview = filepath.Base(parent)
			entry.Name = entry.Overview + "/" + entry.Name
		}
		if len(page.Runs) == maxDetailedRuns {
			page.Older = append(page.Older, entry.Name)
			continue
		}
		if entry.Report, err = load(dir); err != nil {
			entry.Error = err.Error()
		}
		if entry.matches(query) {
			page.Runs = append(page.Runs, entry)
		}
	}
	serveTemplate(w, "index.gohtml", page)
}

// isPathElement reports whether name denotes an entry of a directory, and so cannot lead out of it.
func isPathElement(name string) bool {
	return name != "." && name != ".." && name == filepath.Base(name)
}

// serveOverview serves the report of an overview, with the runs that have results so far.
func serveOverview(w http.ResponseWriter, dir string, load Loader) {
	overview, err := LoadOverview(dir, load)
	if err == nil && len(overview.Reports()) == 0 {
		err = errors.New("the overview has no results yet")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	serveTemplate(w, "overview.gohtml", overview)
}

// serveReport serves the report of a run or an overview. For a run that is in progress, it serves a
// page that refreshes itself.
func serveReport(w http.ResponseWriter, root, name string, load Loader) {
	dir := filepath.Join(root, name)
	if isPathElement(name) && results.IsOverview(dir) {
		serveOverview(w, dir, load)
		return
	}
	if !isPathElement(name) || !isRegularFile(filepath.Join(dir, results.RunFile)) {
		http.Error(w, http.StatusText(http.StatusNotFound), http.StatusNotFound)
		return
	}
	r, err := load(dir)
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	if r.Progress == nil {
		servePage(w, Page(r))
		return
	}
	w.Header().Set("Refresh", "2")
	page := ProgressPage(r)
	page.Preface = []doc.Block{doc.Paragraph{
		Text: "All runs · " + r.Run.Experiment.Name, Tone: doc.Soft, Link: "../../", LinkText: "All runs",
	}}
	servePage(w, page)
}

// servePage writes a page. An error truncates it, since the status has been sent by then.
func servePage(w http.ResponseWriter, page doc.Document) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = page.WriteHTML(w)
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
