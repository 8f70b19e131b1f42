package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/perf/benchfmt"

	"raftlab/bench/internal/report/doc/chart"
	"raftlab/internal/humanize"
)

// rafthttpResult is what the page says about BenchmarkRafthttp.
type rafthttpResult struct {
	Lowest, Highest string // the ratios, such as "1.2x"
	// IsAhead reports whether our transport was faster in three quarters of the rounds of every load.
	IsAhead bool
	Exhibit string
}

// loadRafthttp reads the output that scripts/results has recorded. A run must have been loaded before.
func (d *draft) loadRafthttp(title string) (rafthttpResult, error) {
	path := filepath.Join(d.runs.dir, "rafthttp.txt")
	output, err := os.ReadFile(path) //nolint:gosec // the user names the directory
	if err != nil {
		return rafthttpResult{}, fmt.Errorf("%w; record it with make results", err)
	}

	if !bytes.Contains(output, []byte("\nPASS\n")) {
		return rafthttpResult{}, fmt.Errorf("%s is from a benchmark that did not pass; run make results again", path)
	}

	e := exhibit{name: "rafthttp", title: title, headings: []string{"Load", "Our entries/s", "Ratio"}}
	var lowest, highest, axisEnd float64
	result := rafthttpResult{IsAhead: true}
	for reader := benchfmt.NewReader(bytes.NewReader(output), path); reader.Scan(); {
		line, isResult := reader.Result().(*benchfmt.Result)
		if !isResult {
			continue
		}
		if got, want := line.GetConfig("commit"), d.runs.reports[0].Run.Environment.Commit; got != want {
			return rafthttpResult{}, fmt.Errorf("%s measured commit %s, but the runs measured %s", path, got, want)
		}
		value := func(unit string) float64 {
			v, _ := line.Value(unit)
			return v
		}
		label, ratio := loadLabel(line.Name), value("ratio")
		bar := chart.Bar{
			Label: label, Text: humanize.Factor(ratio), Lo: value("ratio-p25"), Hi: value("ratio-p75"),
			Segments: []chart.Segment{{Style: chart.Color(0), Length: ratio}},
		}
		if len(e.rows) == 0 || ratio < lowest {
			lowest = ratio
		}
		highest, axisEnd = max(highest, ratio), max(axisEnd, bar.Hi)
		result.IsAhead = result.IsAhead && bar.Lo > 1
		e.chart.Bars = append(e.chart.Bars, bar)
		e.rows = append(e.rows, []string{label, humanize.Count(value("entries/s")), bar.Text})
		e.commands = []string{fmt.Sprintf("go test -C bench/stores/servers -run '^$' -bench Rafthttp -benchtime %dx",
			line.Iters)}
	}
	result.IsAhead = result.IsAhead && len(e.rows) > 0

	e.chart.X = chart.Linear(axisEnd).Labeled("multiple of rafthttp's rate, with quartiles", humanize.Factor)
	result.Lowest, result.Highest = humanize.Factor(lowest), humanize.Factor(highest)
	result.Exhibit, err = d.format(&e)
	return result, err
}

// loadLabel words a name such as Rafthttp/size=256B/in-flight=64-2.
func loadLabel(name benchfmt.Name) string {
	_, parts := name.Parts()
	values := map[string]string{}
	for _, part := range parts {
		key, value, _ := strings.Cut(string(part), "=")
		values[key] = value
	}
	return fmt.Sprintf("%s, %s in flight", values["/size"], values["/in-flight"])
}
