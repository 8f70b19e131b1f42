// Command diagram writes the sequence diagram of a run as an SVG image. scripts/diagrams calls it for each
// diagram of the documentation.
package main

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"slices"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/bench/internal/report/phrase"
	"raftlab/bench/internal/report/plot"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/rundir"
	"raftlab/bench/internal/study/all"
)

func main() {
	var img chart.Image
	run := flag.String("run", "profiles/latest", "`directory` of the run")
	out := flag.String("out", "diagram.svg", "`file` to write")
	flag.StringVar(&img.Title, "title", "", "what the diagram shows")
	flag.StringVar(&img.Subtitle, "subtitle", "", "the conditions of the run")
	flag.Parse()
	if err := write(&img, *run, *out); err != nil {
		fmt.Fprintln(os.Stderr, "diagram:", err)
		os.Exit(1)
	}
}

func write(img *chart.Image, run, out string) error {
	r, err := all.Load(run)
	if err != nil {
		return err
	}
	diagrams := plot.SequenceDiagrams(r)
	if len(diagrams) == 0 {
		return fmt.Errorf("%s has no recording of its messages", run)
	}
	img.Sequence = diagrams[0]
	if panels := img.Sequence.Panels; len(r.Run.MeasuredVariants()) == 1 {
		// The election or the slowest request, if there is one, gets the whole width.
		longest := slices.MaxFunc(panels, func(a, b chart.Panel) int { return cmp.Compare(a.To-a.From, b.To-b.From) })
		img.Sequence.Panels = []chart.Panel{longest}
	}
	method := results.SimulationOf(r.Run).Note()
	img.Footer = phrase.Join(" · ", "Arrows are the gRPC messages of a recorded run", method)
	return rundir.WriteFile(out, img.WriteSVG)
}
