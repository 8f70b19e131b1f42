package main

import (
	"bytes"
	"embed"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"text/template"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc/chart"
)

//go:embed *.md.tmpl
var templateFiles embed.FS

// sharedTemplate holds definitions. Each other template is the page with its name.
const sharedTemplate = "shared.md.tmpl"

// page is the data of the templates, which call its exported methods.
type page struct {
	runs  runSet
	files map[string][]byte // by path relative to the pages
}

// writePages executes the templates with the runs in runsDir, and writes the pages and their charts to
// outDir. It writes nothing if a run is missing or does not belong with the others. It returns a
// description of each run that was disturbed.
func writePages(runsDir, outDir string, templates fs.FS) (disturbed []string, err error) {
	names, err := fs.Glob(templates, "*.md.tmpl")
	if err != nil {
		return nil, err
	}
	p := &page{runs: runSet{dir: runsDir}, files: map[string][]byte{}}
	for _, name := range names {
		if name == sharedTemplate {
			continue
		}
		tmpl, err := template.ParseFS(templates, name, sharedTemplate)
		if err != nil {
			return nil, err
		}
		var markdown bytes.Buffer
		if err := tmpl.Execute(&markdown, p); err != nil {
			return nil, err
		}
		p.files[strings.TrimSuffix(name, ".tmpl")] = markdown.Bytes()
	}

	for name, content := range p.files {
		file := filepath.Join(outDir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o750); err != nil {
			return nil, err
		}
		if err := os.WriteFile(file, content, 0o600); err != nil {
			return nil, err
		}
	}
	return p.runs.disturbed(), nil
}

// Run returns the results of the run with the given name.
func (p *page) Run(name string) (excerpt, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return excerpt{}, err
	}
	return excerpt{r}, nil
}

// Installed returns the stores of the comparison that the run with the given name has measured.
func (p *page) Installed(name string) (installed, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return nil, err
	}
	return installedIn(r.Run), nil
}

// Compare returns the comparison of the installed stores in the runs with the given names.
func (p *page) Compare(in installed, names ...string) (comparison, error) {
	c := comparison{stores: in.stores()}
	for _, name := range names {
		e, err := p.Run(name)
		if err != nil {
			return comparison{}, err
		}
		c.Runs = append(c.Runs, e)
	}
	return c, nil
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
	return p.drawRun(name, title, subtitle, curvesImage)
}

// Bars is like Curves, but draws a bar for each variant.
func (p *page) Bars(name, title, subtitle string) (string, error) {
	return p.drawRun(name, title, subtitle, barsImage)
}

// StoreBars is like Bars, but draws a table of stores. The name is only that of the image.
func (p *page) StoreBars(name, title, subtitle string, t *storeTable) (string, error) {
	return p.addImage("comparison-"+name, title, subtitle, t.image())
}

func (p *page) drawRun(name, title, subtitle string, draw func(*report.Report) (*chart.Image, error)) (string, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return "", err
	}
	img, err := draw(r)
	if err != nil {
		return "", fmt.Errorf("draw %s: %w", name, err)
	}
	return p.addImage("results-"+name, title, subtitle, img)
}

func (p *page) addImage(name, title, subtitle string, img *chart.Image) (string, error) {
	img.Title = title
	img.Subtitle = subtitle
	var svg bytes.Buffer
	if err := img.WriteSVG(&svg); err != nil {
		return "", err
	}
	file := path.Join("images", name+".svg")
	p.files[file] = svg.Bytes()
	return fmt.Sprintf("![%s](%s)", title, file), nil
}
