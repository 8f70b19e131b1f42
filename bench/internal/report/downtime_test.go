package report_test

import (
	"html"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/page"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// mixedOutageReport has a load of puts and gets, whose downtimes are recorded unless they are 0.
func mixedOutageReport(putNs, getNs int64) *report.Report {
	r := reporttest.LeaderKillReport()
	for _, v := range r.Run.Variants {
		v.Config["op"] = "mixed"
	}
	runtest.Plan(r.Run, design.Question{GroupBy: []string{"events"}, IsDescriptive: true})
	for _, trial := range r.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.DowntimeNs = 2700e6
		trial.DowntimeByOperation = map[string]int64{"put": putNs, "get": getNs}
	}
	all.Analyze(r)
	return r
}

func TestDowntimeByOperationType(t *testing.T) {
	r := mixedOutageReport(2700e6, 229e6)
	const downtime = "2.7 s for puts (229 ms for gets)"
	text := reporttest.Unwrap(reporttest.RenderText(t, r))
	document := html.UnescapeString(reporttest.RenderHTML(t, r))
	json := reporttest.RenderJSON(t, r)
	markdown := reporttest.Unwrap(reporttest.Render(t, page.Digest(r).WriteMarkdown))
	for _, output := range []string{text, document, json, markdown} {
		assert.Contains(t, output, "Downtime after the leader was killed: "+downtime+".")
	}
	assert.Regexp(t, `op downtime .* put 2.7 s .*get 229 ms `, text)
	assert.Contains(t, document, "downtime: "+downtime, "the legend of the timeline")
	assert.Contains(t, json, `"get-downtime-ns"`)
}

func TestDowntimeNamesNoTypeIfAllWereDown(t *testing.T) {
	assert.Contains(t, reporttest.Unwrap(reporttest.RenderText(t, mixedOutageReport(2700e6, 2690e6))),
		"was killed: 2.7 s. ")
}
