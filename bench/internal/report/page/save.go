package page

import (
	"cmp"
	"io"
	"os"
	"path/filepath"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/results/rundir"
)

// The names of the reports in a run directory, and of the directory with the charts that the Markdown embeds.
const (
	HTMLFile     = "report.html"
	MarkdownFile = "report.md"
	ChartsDir    = "charts"
)

// Save writes report.html, results.json, and report.md with its charts to the run directory, replacing each file
// atomically. It attempts each format even if one fails, and returns the first error.
func Save(r *report.Report) error {
	return cmp.Or(SaveJoint(r.Dir, Full(r), []*report.Report{r}), SaveMarkdown(r.Dir, Markdown(r)))
}

// SaveJoint writes report.html and results.json for a page about several runs.
func SaveJoint(dir string, page doc.Document, reports []*report.Report) error {
	writeJSON := func(w io.Writer) error { return export.WriteJSON(w, reports) }
	return cmp.Or(
		rundir.WriteFile(filepath.Join(dir, HTMLFile), page.WriteHTML),
		rundir.WriteFile(filepath.Join(dir, export.JSONFile), writeJSON),
	)
}

// SaveMarkdown writes the brief form of a document to report.md in dir, and its [doc.Images] to charts/NAME.svg.
func SaveMarkdown(dir string, d doc.Document) error {
	gallery := doc.Gallery{Path: func(name string) string { return ChartsDir + "/" + name }}
	text := d.Markdown(&gallery)
	return SaveFiles(dir, MarkdownFile, text, gallery.Files)
}

// SaveFiles writes a text to the file with the given name in dir, and its images to their paths below dir. It
// creates the directories, and attempts the text even if an image fails.
func SaveFiles(dir, name, text string, images map[string]string) error {
	save := func(name, content string) error {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			return err
		}
		return rundir.WriteFile(file, func(w io.Writer) error {
			_, err := io.WriteString(w, content)
			return err
		})
	}
	var err error
	for name, svg := range images {
		err = cmp.Or(err, save(name, svg))
	}
	return cmp.Or(err, save(name, text))
}
