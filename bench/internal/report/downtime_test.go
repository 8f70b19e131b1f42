package report

import (
	"html"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/design"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// mixedOutageReport has a load of puts and gets, whose downtimes are recorded unless they are 0.
func mixedOutageReport(putNs, getNs int64) *Report {
	r := leaderKillReport()
	for _, v := range r.Run.Variants {
		v.Config["op"] = "mixed"
	}
	runtest.Plan(r.Run, design.Question{GroupBy: []string{"events"}, IsDescriptive: true})
	for _, trial := range r.Run.TrialsOf("v02", results.TrialMeasured) {
		trial.DowntimeNs = 2700e6
		trial.DowntimeByOperation = map[string]int64{"put": putNs, "get": getNs}
	}
	Analyze(r)
	return r
}

func TestDowntimeByOperationType(t *testing.T) {
	r := mixedOutageReport(2700e6, 229e6)
	const downtime = "2.7 s for puts (229 ms for gets)"
	text := unwrap(renderText(t, r))
	page := html.UnescapeString(renderHTML(t, r))
	json := renderJSON(t, r)
	markdown := unwrap(render(t, Digest(r).WriteMarkdown))
	for _, output := range []string{text, page, json, markdown} {
		assert.Contains(t, output, "Downtime after the leader was killed: "+downtime+".")
	}
	assert.Regexp(t, `op downtime .* put 2.7 s .*get 229 ms `, text)
	assert.Contains(t, page, "downtime: "+downtime, "the legend of the timeline")
	assert.Contains(t, json, `"get-downtime-ns"`)
}

func TestDowntimeNamesNoTypeIfAllWereDown(t *testing.T) {
	assert.Contains(t, unwrap(renderText(t, mixedOutageReport(2700e6, 2690e6))), "was killed: 2.7 s. ")
}
