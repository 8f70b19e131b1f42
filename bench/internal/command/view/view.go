// Package view serves the reports of all runs in a directory over HTTP.
package view

import (
	"errors"
	"net/http"
	"path/filepath"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
)

// contentSecurityPolicy allows inline styles and the search form, but no scripts and no requests.
const contentSecurityPolicy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; " +
	"base-uri 'none'; form-action 'self'"

// queryParameter holds the words to search for in the URL of the index.
const queryParameter = "find"

// NewHandler returns a handler that serves the runs in the directory root:
//
//	/?find=WORDS                   the runs that match all words, newest first
//	/runs/NAME/report.html         the report of a run or an overview, or the progress of a run
//	/runs/NAME/PART/report.html    the same for one of the runs of an overview
//
// It reads the runs anew for each request. They may be untrusted, so the pages load no other
// resources, and no path can escape root.
func NewHandler(root string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, req *http.Request) {
		page, err := indexPage(root, req.FormValue(queryParameter))
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		servePage(w, page)
	})
	mux.HandleFunc("GET /runs/{run}/"+page.HTMLFile, func(w http.ResponseWriter, req *http.Request) {
		serveReport(w, root, req.PathValue("run"))
	})
	mux.HandleFunc("GET /runs/{overview}/{run}/"+page.HTMLFile, func(w http.ResponseWriter, req *http.Request) {
		name := req.PathValue("overview")
		if !isPathElement(name) || !rundir.IsOverview(filepath.Join(root, name)) {
			notFound(w)
			return
		}
		serveReport(w, filepath.Join(root, name), req.PathValue("run"))
	})
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		header := w.Header()
		header.Set("Content-Security-Policy", contentSecurityPolicy)
		header.Set("X-Content-Type-Options", "nosniff")
		header.Set("Cache-Control", "no-store") // runs are added, updated and deleted at any time
		mux.ServeHTTP(w, req)
	})
}

// isPathElement reports whether name denotes an entry of a directory, and so cannot lead out of it.
func isPathElement(name string) bool {
	return name != "." && name != ".." && name == filepath.Base(name)
}

// serveReport serves the report of the run or the overview with the given name in parent.
func serveReport(w http.ResponseWriter, parent, name string) {
	switch dir := filepath.Join(parent, name); {
	case !isPathElement(name):
		notFound(w)
	case rundir.IsOverview(dir):
		serveOverview(w, dir)
	case rundir.IsRun(dir):
		serveRun(w, dir)
	default:
		notFound(w)
	}
}

// serveOverview serves the report of an overview, with the runs that have results so far.
func serveOverview(w http.ResponseWriter, dir string) {
	o, err := overview.Load(dir)
	if err == nil && len(o.Reports()) == 0 {
		err = errors.New("the overview has no results yet")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	servePage(w, o.Page())
}

// serveRun serves the report of a run or, while it is in progress, a page that refreshes itself.
func serveRun(w http.ResponseWriter, dir string) {
	r, err := all.Load(dir)
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	if r.Progress == nil {
		servePage(w, page.Full(r))
		return
	}
	w.Header().Set("Refresh", "2")
	page := page.InProgress(r)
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

func notFound(w http.ResponseWriter) {
	http.Error(w, http.StatusText(http.StatusNotFound), http.StatusNotFound)
}
