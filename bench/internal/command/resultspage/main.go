// Command resultspage writes docs/results.md and its charts from the runs that scripts/results
// recorded. Run it with `make results-page`.
//
// The prose is in results.md.tmpl. It takes its figures from the runs, and whatever it claims about
// them, it claims through a method of [row] that checks it.
//
// The command fails if a claim does not hold. It also fails unless all runs are complete and were measured
// on the same machine with the same clean commit, and no row exceeds its bandwidth by more than 1%. It
// names the runs that were disturbed, but still writes the page.
package main

import (
	_ "embed"
	"flag"
	"fmt"
	"os"
	"strings"
	"text/template"

	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/page"
)

//go:embed results.md.tmpl
var pageTemplate string

func main() {
	runs := flag.String("runs", "profiles/results", "`directory` that holds the runs")
	out := flag.String("out", "docs", "`directory` in which to write the page and images/")
	flag.Parse()
	disturbed, err := writePage(*runs, *out, pageTemplate)
	if len(disturbed) > 0 {
		fmt.Println("These runs were disturbed. To repeat one, remove its directory and run make results again.")
	}
	for _, run := range disturbed {
		fmt.Println(" ", run)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "resultspage:", err)
		os.Exit(1)
	}
	fmt.Printf("Wrote results.md and its charts to %s\n", *out)
}

// writePage executes a template with the runs in runsDir, and writes results.md and its charts to
// outDir. It writes nothing if a run is missing, does not belong with the others, or contradicts the
// text. It returns a description of each run that was disturbed.
func writePage(runsDir, outDir, templateText string) (disturbed []string, err error) {
	d, err := render(runsDir, templateText)
	if err != nil {
		return nil, err
	}
	if len(d.falseClaims) > 0 {
		return d.runs.disturbed(), fmt.Errorf("reword results.md.tmpl, which disagrees with its runs:\n  %s",
			strings.Join(d.falseClaims, "\n  "))
	}
	return d.runs.disturbed(), page.SaveFiles(outDir, "results.md", d.text.String(), d.gallery.Files)
}

// draft is a page that has not been saved.
type draft struct {
	runs        runSet
	text        strings.Builder
	gallery     doc.Gallery
	falseClaims []string
}

func render(runsDir, templateText string) (*draft, error) {
	d := &draft{runs: runSet{dir: runsDir}}
	d.gallery.Path = func(name string) string { return "images/results-" + name }
	tmpl, err := template.New("results.md.tmpl").Funcs(template.FuncMap{
		"run":      d.load,
		"machine":  machineOf,
		"stores":   storesOf,
		"claim":    d.claim,
		"below":    func(a, factor, b float64) bool { return a < factor*b },
		"exhibit":  d.exhibitRows,
		"rafthttp": d.loadRafthttp,
	}).Parse(templateText)
	if err != nil {
		return nil, err
	}
	return d, tmpl.Execute(&d.text, nil)
}

// claim records a statement unless it holds. It returns "", as a template needs.
func (d *draft) claim(statement string, holds bool) string {
	if !holds {
		d.falseClaims = append(d.falseClaims, statement)
	}
	return ""
}
