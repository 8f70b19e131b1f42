package main

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"text/template"

	"raftlab/bench/internal/doc/chart"
	"raftlab/bench/internal/report"
)

//go:embed results.md.tmpl
var pageTemplate string

// page is the data of the template, which calls its exported methods.
type page struct {
	runs  runSet
	files map[string][]byte // by path relative to the page
}

// writePage executes the template text with the runs in runsDir, and writes the page and its charts
// to outDir. It writes nothing if a run is missing or does not belong with the others.
func writePage(runsDir, outDir, text string) error {
	tmpl, err := template.New("results.md").Parse(text)
	if err != nil {
		return err
	}
	p := &page{runs: runSet{dir: runsDir}, files: map[string][]byte{}}
	var markdown bytes.Buffer
	if err := tmpl.Execute(&markdown, p); err != nil {
		return err
	}
	p.files["results.md"] = markdown.Bytes()

	for name, content := range p.files {
		file := filepath.Join(outDir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			return err
		}
		if err := os.WriteFile(file, content, 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Run returns the results of the run with the given name.
func (p *page) Run(name string) (excerpt, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return excerpt{}, err
	}
	return excerpt{r}, nil
}

// Text returns the content of a file that was recorded along with the runs, without its last line
// break.
func (p *page) Text(name string) (string, error) {
	content, err := os.ReadFile(filepath.Join(p.runs.dir, name)) //nolint:gosec // the template chooses the file
	return string(bytes.TrimSpace(content)), err
}

// Provenance describes the machine and the builds of the runs, which the template must load first.
func (p *page) Provenance() (provenance, error) {
	if len(p.runs.reports) == 0 {
		return provenance{}, errors.New("no run has been loaded")
	}
	return p.runs.provenance(), nil
}

// Curves draws the curves of the run with the given name, and returns the Markdown of the image.
func (p *page) Curves(name, title, subtitle string) (string, error) {
	return p.addChart(name, title, subtitle, curvesImage)
}

// Bars is like Curves, but draws a bar for each variant.
func (p *page) Bars(name, title, subtitle string) (string, error) {
	return p.addChart(name, title, subtitle, barsImage)
}

func (p *page) addChart(name, title, subtitle string, draw func(*report.Report) (*chart.Image, error)) (string, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return "", err
	}
	img, err := draw(r)
	if err != nil {
		return "", fmt.Errorf("draw %s: %w", name, err)
	}
	img.Title = title
	img.Subtitle = subtitle
	var svg bytes.Buffer
	if err := img.WriteSVG(&svg); err != nil {
		return "", err
	}
	file := path.Join("images", "results-"+name+".svg")
	p.files[file] = svg.Bytes()
	return fmt.Sprintf("![%s](%s)", title, file), nil
}
