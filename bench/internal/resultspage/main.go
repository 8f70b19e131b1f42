// Command resultspage writes docs/results.md and its charts from the runs that .ci/results
// recorded. Run it with `make results-page`.
//
// The prose of the page is in results.md.tmpl, and every figure comes from the runs. Conclusions and
// tables that a report or the overview has are selected from its sections by ID. The other tables
// are the page's own, because they describe loads in words and have only the metrics that the prose
// discusses.
//
// The command fails unless all runs are complete and were measured on the same machine with the same
// clean commit.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	runs := flag.String("runs", "profiles/results", "`directory` that holds the runs")
	out := flag.String("out", "docs", "`directory` in which to write results.md and images/")
	flag.Parse()
	if err := writePage(*runs, *out, pageTemplate); err != nil {
		fmt.Fprintln(os.Stderr, "resultspage:", err)
		os.Exit(1)
	}
	fmt.Printf("Wrote %s/results.md and its charts\n", *out)
}
