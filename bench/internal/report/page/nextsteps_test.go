package page_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

func TestLongerTrialsComeWithEnoughRepetitionsForAVerdict(t *testing.T) {
	given := request.Request{Program: "raftbench"}.WithMeasure("repetitions", "2")
	r := &report.Report{Run: &results.Run{Complete: true, Request: given}}
	r.Findings.Duration = 3 * time.Second
	r.Findings.Repetitions = 8
	assert.Equal(t, "raftbench run --duration 3s --repetitions 2", page.RerunStep(r).Line)

	r.Summary.Warnings.Add(warning.FewRepetitions.New("needed", 4, "repetitions", 2))
	assert.Equal(t, "raftbench run --duration 3s --repetitions 8", page.RerunStep(r).Line)
}

// Flags have replaced the target, the window and the repetitions of the experiment's text.
func TestDefinitionShowsWhatRan(t *testing.T) {
	const source = "measure: {duration: 10s, repetitions: 1}"
	b := runtest.NewBuilder(3, results.ExperimentInfo{
		Name: "load", Source: source, Axes: []string{"chunk-size"}, Repetitions: 4, DurationS: 2,
	})
	for _, size := range []string{"32KiB", "1MiB"} {
		b.AddMeasured(500, 4e5, "chunk-size="+size)
	}
	b.AddTrials()
	for _, v := range b.Run.Variants {
		v.Config["target"] = "etcd-raft"
	}
	definition := func() string {
		_, rest, _ := strings.Cut(reporttest.RenderHTML(t, reporttest.NewReport(b.Run)), "Experiment definition")
		fold, _, _ := strings.Cut(rest, "Machine and build")
		return strings.Join(strings.Fields(regexp.MustCompile(`<.*?>`).ReplaceAllString(fold, " ")), " ")
	}

	b.Run.Request.Experiment = ""
	assert.Regexp(t, `^4 repetitions × 2 s.* Varied chunk-size 32KiB, 1MiB Fixed .*target etcd-raft`, definition())
	assert.NotContains(t, definition(), source)

	b.Run.Request.Experiment = "mine.yaml"
	assert.Contains(t, definition(), "before presets and flags "+source)
}
