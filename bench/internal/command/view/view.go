// Package view serves the reports of all runs in a directory over HTTP.
package view

import (
	"errors"
	"net/http"
	"path/filepath"
	"slices"

	"raftlab/bench/internal/command/overview"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
)

// contentSecurityPolicy allows inline styles, but no scripts and no requests.
const contentSecurityPolicy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; " +
	"base-uri 'none'; form-action 'none'"

var errNotFound = errors.New("there is no such run")

// NewHandler returns a handler that serves the runs in the directory root:
//
//	/                              the runs and overviews, newest first
//	/runs/NAME/report.html         the report of a run or an overview, or the progress of a run
//	/runs/NAME/PART/report.html    the same for one of the runs of an overview
//
// It reads the runs anew for each request. They may be untrusted, so the pages load no other
// resources, and no path can escape root.
func NewHandler(root string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
		page, err := indexPage(root)
		if err != nil {
			http.Error(w, err.Error(), http.StatusInternalServerError)
			return
		}
		servePage(w, page)
	})
	mux.HandleFunc("GET /runs/{run}/"+page.HTMLFile, func(w http.ResponseWriter, req *http.Request) {
		serveReport(w, root, req.PathValue("run"), "../../")
	})
	mux.HandleFunc("GET /runs/{overview}/{run}/"+page.HTMLFile, func(w http.ResponseWriter, req *http.Request) {
		name := req.PathValue("overview")
		if !isPathElement(name) || !rundir.IsOverview(filepath.Join(root, name)) {
			http.Error(w, errNotFound.Error(), http.StatusNotFound)
			return
		}
		serveReport(w, filepath.Join(root, name), req.PathValue("run"), "../../../")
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

// serveReport serves the report of the run or the overview with the given name in parent. It adds a link to the
// index, which a saved report lacks. A run in progress has a page that refreshes itself.
func serveReport(w http.ResponseWriter, parent, name, indexURL string) {
	var d doc.Document
	var err error
	switch dir := filepath.Join(parent, name); {
	case !isPathElement(name):
		err = errNotFound
	case rundir.IsOverview(dir):
		d, err = overviewPage(dir)
	case rundir.IsRun(dir):
		d, err = runPage(dir, w.Header())
	default:
		err = errNotFound
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	d.Parents = slices.Insert(d.Parents, 0, doc.Link{Text: "All runs", URL: indexURL})
	servePage(w, d)
}

// overviewPage returns the report of an overview, with the runs that have results so far.
func overviewPage(dir string) (doc.Document, error) {
	o, err := overview.Load(dir)
	if err != nil {
		return doc.Document{}, err
	}
	if len(o.Reports()) == 0 {
		return doc.Document{}, errors.New("the overview has no results yet")
	}
	return o.Page(), nil
}

// runPage returns the report of a run or its progress, for which it sets the header Refresh.
func runPage(dir string, header http.Header) (doc.Document, error) {
	r, err := all.Load(dir)
	if err != nil {
		return doc.Document{}, err
	}
	if r.Progress == nil {
		return page.Full(r), nil
	}
	header.Set("Refresh", "2")
	d := page.InProgress(r)
	d.Parents = page.Parents(r)
	d.Preface = []doc.Block{doc.Paragraph{Text: r.Run.Experiment.Name, Tone: doc.Soft}}
	return d, nil
}

// servePage writes a page. An error truncates it, since the status has been sent by then.
func servePage(w http.ResponseWriter, page doc.Document) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = page.WriteHTML(w)
}
