package page_test

import (
	"encoding/xml"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// saveMarkdown saves a report in a new directory. It returns report.md, and the charts that it embeds by their names.
func saveMarkdown(t *testing.T, r *report.Report) (text string, charts map[string]string) {
	t.Helper()
	r.Dir = t.TempDir()
	require.NoError(t, page.Save(r))
	content, err := os.ReadFile(filepath.Join(r.Dir, page.MarkdownFile))
	require.NoError(t, err)
	charts = map[string]string{}
	for _, match := range regexp.MustCompile(`(?m)^!\[.+\]\((charts/(.+)\.svg)\)$`).FindAllSubmatch(content, -1) {
		svg, err := os.ReadFile(filepath.Join(r.Dir, string(match[1])))
		require.NoError(t, err)
		require.NoError(t, xml.Unmarshal(svg, new(struct{})))
		assert.NotRegexp(t, `NaN|Inf\b|ZgotmplZ`, string(svg))
		charts[string(match[2])] = string(svg)
	}
	return string(content), charts
}

func TestMarkdownEmbedsTheChartsOfTheResult(t *testing.T) {
	single := runtest.NewBuilder(1, results.ExperimentInfo{Repetitions: 1, DurationS: 1})
	single.AddMeasured(1000, 1e6)
	single.AddTrials()
	for _, tt := range []struct {
		report      *report.Report
		chart, text string
	}{
		{reporttest.NewReport(single.Run), "histogram", "Latency histogram"},
		{reporttest.CurveReport(), "curve", "by chunk-size"},
		{reporttest.StoresReport(), "variants", `class="bar rest"`},
		{reporttest.FailoverReport(), "variants", ">downtime<"},
		{reporttest.LeaderKillReport(), "timeline", "Throughput over time"},
	} {
		_, charts := saveMarkdown(t, tt.report)
		assert.Contains(t, charts[tt.chart], tt.text, tt.chart)
		assert.Contains(t, charts[tt.chart], report.FormatBuild(tt.report.Run.Environment))
		if tt.chart == "curve" {
			assert.Len(t, charts, 1, "bars would repeat the curve")
		}
	}
}

func TestMarkdownHasNoLocalPaths(t *testing.T) {
	r, err := all.Load("../../../../profiles/reference")
	require.NoError(t, err)
	r.Run.Request.Program = "/home/ann/bin/raftbench"
	r.Run.Experiment.Question = "Is /home/ann/old/raftkv slower than /home/ann/new/raftkv?"
	text, charts := saveMarkdown(t, r)
	require.Contains(t, reporttest.RenderText(t, r), r.Dir)

	printed := reporttest.Render(t, page.Markdown(r).WriteMarkdown)
	assert.NotContains(t, printed, "![")
	for _, output := range []string{text, printed, charts["variants"], page.Digest(r).Markdown(nil)} {
		assert.NotRegexp(t, `/home|report\.html|pprof`, output)
		assert.NotContains(t, output, r.Dir)
		assert.Contains(t, output, "Is old/raftkv slower than new/raftkv?")
	}
	for _, program := range []string{"/opt/raftbench", "~/go/bin/raftbench", "~/my tools/raftbench", "/a b/raftbench"} {
		r.Run.Request.Program = program
		assert.Contains(t, page.Markdown(r).Markdown(nil), "- Reproduce with: `raftbench run storage ", program)
	}
}

func TestMarkdownLeavesNothingOut(t *testing.T) {
	const loads = 20
	b := runtest.NewBuilder(1, results.ExperimentInfo{Axes: []string{"clients", "tls"}, Repetitions: 4, DurationS: 1})
	for i := 1; i <= loads; i++ {
		clients := fmt.Sprint("clients=", i)
		b.AddMeasured(1000, 1e6, clients, "tls=off").Baseline = true
		b.AddMeasured(float64(2000*i), 1e6, clients, "tls=on")
	}
	b.AddTrials()
	r := reporttest.NewReport(b.Run)
	for i := range loads {
		r.Findings.Failures = append(r.Findings.Failures, fmt.Sprint("failure ", i))
		r.Summary.Warnings = append(r.Summary.Warnings, warning.Speedup.New("variant", fmt.Sprint("w", i), "factor", "2x"))
	}
	require.Contains(t, reporttest.RenderText(t, r), "HTML report has")

	text := page.Markdown(r).Markdown(nil)
	assert.NotContains(t, text, "HTML report")
	assert.Equal(t, len(r.Conclusions()), strings.Count(text, "\n> "))
	assert.Equal(t, 2*loads, strings.Count(text, "\n- ⚠️ failure")+strings.Count(text, "was not warmed up"))
}
