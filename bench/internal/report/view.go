package report

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"raftlab/bench/internal/results"
)

// NewHandler returns a handler that shows the runs in a folder. Runs may come from elsewhere, so pages
// load nothing, and paths can't leave the folder.
//
//	/?find=WORDS              the runs with all words, the newest first
//	/runs/NAME/report.html    the report or the progress of a run
func NewHandler(root string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) { viewRuns(w, root, r.FormValue("find")) })
	mux.HandleFunc("GET /runs/{run}/"+HTMLFile, func(w http.ResponseWriter, r *http.Request) {
		viewReport(w, root, r.PathValue("run"))
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h := w.Header()
		h.Set("Content-Security-Policy", policy)
		h.Set("X-Content-Type-Options", "nosniff")
		h.Set("Cache-Control", "no-store") // runs come, grow and go
		mux.ServeHTTP(w, r)
	})
}

// policy lets pages style themselves and do nothing else: no script runs.
const policy = "default-src 'none'; style-src 'unsafe-inline'; img-src data:; base-uri 'none'; form-action 'self'"

// viewedRun is a run in the list.
type viewedRun struct {
	Name, Problem string // the reason if it can't be read; then there is no Data
	*Report
}

// maxDetailedRuns limits the runs that the list describes, because each takes milliseconds.
const maxDetailedRuns = 20

// has reports whether a run's name, question, load or answer has all words.
func (r *viewedRun) has(words string) bool {
	text := []string{r.Name, r.Problem}
	if r.Report != nil {
		text = append(text, r.load(), r.Run.Experiment.Name, r.Run.Experiment.Question)
		for _, a := range r.answers() {
			text = append(text, a.String())
		}
	}
	all := strings.ToLower(strings.Join(text, " "))
	missing := func(word string) bool { return !strings.Contains(all, word) }
	return !slices.ContainsFunc(strings.Fields(strings.ToLower(words)), missing)
}

func viewRuns(w http.ResponseWriter, root, find string) {
	folders, err := results.ListRuns(root)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	page := struct {
		Root, Find string
		Runs       []viewedRun
		Older      []string // names
	}{Root: root, Find: find}
	for _, dir := range slices.Backward(folders) {
		r := viewedRun{Name: filepath.Base(dir)}
		if len(page.Runs) == maxDetailedRuns {
			page.Older = append(page.Older, r.Name)
			continue
		}
		if r.Report, err = Load(dir); err != nil {
			r.Problem = err.Error()
		}
		if r.has(find) {
			page.Runs = append(page.Runs, r)
		}
	}
	show(w, "view.gohtml", page)
}

// viewReport shows the report or the progress of a run.
func viewReport(w http.ResponseWriter, root, name string) {
	dir := filepath.Join(root, name)
	info, err := os.Stat(filepath.Join(dir, results.RunFile)) //nolint:gosec // only a single element is a name
	if name == "." || name == ".." || name != filepath.Base(name) || err != nil || !info.Mode().IsRegular() {
		http.Error(w, http.StatusText(http.StatusNotFound), http.StatusNotFound)
		return
	}
	d, err := Load(dir)
	if err != nil {
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	}
	if d.Progress == nil {
		show(w, "page.gohtml", d)
		return
	}
	w.Header().Set("Refresh", "2")
	show(w, "running.gohtml", d)
}

// show writes a page. An error on the way cuts it short.
func show(w http.ResponseWriter, name string, data any) {
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	_ = pages.ExecuteTemplate(w, name, data)
}
