// Command resultspage writes docs/results.md and its charts from the runs that scripts/results
// recorded. Run it with `make results-page`.
//
// The prose is in results.md.tmpl, and every figure comes from the runs. The table of throughput is
// that of the overview. The other tables are the page's own, because they describe loads in words and
// have only the metrics that the prose discusses.
//
// The command fails unless all runs are complete and were measured on the same machine with the same
// clean commit, and no row exceeds its bandwidth by more than 1%. It names the runs that were disturbed,
// but still writes the page.
package main

import (
	"flag"
	"fmt"
	"os"
)

func main() {
	runs := flag.String("runs", "profiles/results", "`directory` that holds the runs")
	out := flag.String("out", "docs", "`directory` in which to write the page and images/")
	flag.Parse()
	disturbed, err := writePage(*runs, *out, pageTemplate)
	if err != nil {
		fmt.Fprintln(os.Stderr, "resultspage:", err)
		os.Exit(1)
	}
	fmt.Printf("Wrote results.md and its charts to %s\n", *out)
	if len(disturbed) > 0 {
		fmt.Println("These runs were disturbed. To repeat one, remove its directory and run make results again.")
	}
	for _, run := range disturbed {
		fmt.Println(" ", run)
	}
}
