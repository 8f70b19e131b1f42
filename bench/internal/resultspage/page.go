package main

import (
	"bytes"
	_ "embed"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"
	"text/template"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
)

//go:embed results.md.tmpl
var pageTemplate string

// page is the data of the template, which calls its exported methods.
type page struct {
	runs  runSet
	files map[string][]byte // by path relative to the page
}

// section is the data of the template "run": the results of one run, with an optional chart.
type section struct {
	report.Excerpt
	// Chart is the Markdown of an image, or "".
	Chart string
}

// writePage executes the template text with the runs in runsDir, and writes the page and its charts
// to outDir. It writes nothing if a run is missing or does not belong with the others.
func writePage(runsDir, outDir, text string) error {
	tmpl, err := template.New("results.md").Parse(text)
	if err != nil {
		return err
	}
	p := &page{runs: runSet{dir: runsDir}, files: map[string][]byte{}}
	// The page describes all runs before it shows any, so a first pass finds out which they are.
	var markdown bytes.Buffer
	for _, w := range []io.Writer{io.Discard, &markdown} {
		if err := tmpl.Execute(w, p); err != nil {
			return err
		}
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

// Provenance describes the machine and the builds of all runs.
func (p *page) Provenance() provenance {
	if len(p.runs.reports) == 0 {
		return provenance{}
	}
	return p.runs.provenance()
}

// Run returns the results of the run with the given name.
func (p *page) Run(name string) (section, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return section{}, err
	}
	return section{Excerpt: r.Excerpt()}, nil
}

// Throughput returns the results on throughput and latency of the overview with the given name.
func (p *page) Throughput(name string) (section, error) {
	r, err := p.runs.load(filepath.Join(name, results.OverviewThroughput))
	if err != nil {
		return section{}, err
	}
	overview := report.Overview{Throughput: r}
	return section{Excerpt: overview.ThroughputExcerpt()}, nil
}

// Curves is like Run, and adds line charts of the run's curves.
func (p *page) Curves(name, title string) (section, error) {
	return p.withChart(name, title, (*report.Report).WriteCurvesSVG)
}

// Bars is like Run, and adds a bar chart of the run's variants.
func (p *page) Bars(name, title string) (section, error) {
	return p.withChart(name, title, (*report.Report).WriteBarsSVG)
}

func (p *page) withChart(name, title string, draw func(*report.Report, io.Writer, string) error) (section, error) {
	r, err := p.runs.load(name)
	if err != nil {
		return section{}, err
	}
	var svg bytes.Buffer
	if err := draw(r, &svg, title); err != nil {
		return section{}, fmt.Errorf("draw %s: %w", name, err)
	}
	file := path.Join("images", "results-"+name+".svg")
	p.files[file] = svg.Bytes()
	return section{Excerpt: r.Excerpt(), Chart: fmt.Sprintf("![%s](%s)", title, file)}, nil
}
