package main

import (
	"bytes"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"text/template"

	"raftlab/bench/internal/report/doc/chart"
)

//go:embed results.md.tmpl
var pageTemplate string

// builder is the data of the template, which calls its exported methods.
type builder struct {
	runs  runSet
	files map[string][]byte // by path relative to the page
}

// writePage executes a template with the runs in runsDir, and writes results.md and its charts to
// outDir. It writes nothing if a run is missing or does not belong with the others. It returns a
// description of each run that was disturbed.
func writePage(runsDir, outDir, templateText string) (disturbed []string, err error) {
	tmpl, err := template.New("results.md.tmpl").Parse(templateText)
	if err != nil {
		return nil, err
	}
	p := &builder{runs: runSet{dir: runsDir}, files: map[string][]byte{}}
	var markdown bytes.Buffer
	if err := tmpl.Execute(&markdown, p); err != nil {
		return nil, err
	}
	p.files["results.md"] = markdown.Bytes()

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
func (p *builder) Run(name string) (excerpt, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return excerpt{}, err
	}
	return newExcerpt(r), nil
}

// Provenance describes the machine and the builds of the runs, which the template must load first.
func (p *builder) Provenance() (provenance, error) {
	if len(p.runs.reports) == 0 {
		return provenance{}, errors.New("no run has been loaded")
	}
	return p.runs.provenance(), nil
}

// Bars draws a bar for each variant of an excerpt, and returns the Markdown of the image, whose file has
// the given name.
func (p *builder) Bars(e excerpt, name, title string) (string, error) {
	return p.addImage(e, name, title, barsImage)
}

// Transports is like Bars, but draws a curve and its ceiling for each peer-transport.
func (p *builder) Transports(e excerpt, name, title string) (string, error) {
	return p.addImage(e, name, title, transportsImage)
}

// Cliff is like Bars, but draws a curve for each codec.
func (p *builder) Cliff(e excerpt, name, title string) (string, error) {
	return p.addImage(e, name, title, cliffImage)
}

func (p *builder) addImage(e excerpt, name, title string, draw func(excerpt) (*chart.Image, error)) (string, error) {
	img, err := draw(e)
	if err != nil {
		return "", fmt.Errorf("draw %s: %w", name, err)
	}
	img.Title = title
	img.Subtitle = capitalize(strings.Join(sharedConditions(e.groups), ", "))
	var svg bytes.Buffer
	if err := img.WriteSVG(&svg); err != nil {
		return "", err
	}
	file := path.Join("images", "results-"+name+".svg")
	p.files[file] = svg.Bytes()
	return fmt.Sprintf("![%s](%s)", title, file), nil
}
