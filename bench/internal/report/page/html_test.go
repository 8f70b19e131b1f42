package page_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/experiment/design"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/results/eventscript"
	"raftlab/bench/internal/results/param"
	"raftlab/bench/internal/results/request"
	"raftlab/bench/internal/results/warning"
	"raftlab/bench/internal/study/all"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// A run in which every string tries to inject code yields a page without active content.
func TestInjection(t *testing.T) {
	const attack = `"><script>alert(1)</script><img src=x onerror=alert(2)>'` +
		"`{{.}}</style></svg></title>javascript:alert(3)"
	r := reporttest.ChunkSizeReport()
	run := r.Run
	run.ID = attack
	run.Experiment.Name = attack
	run.Experiment.Question = attack
	run.Experiment.Source = attack
	run.Experiment.Axes = append(run.Experiment.Axes, attack)
	run.Request = request.Request{Program: attack}.WithSetting(attack, attack)
	run.Environment.CPU = attack
	run.Skipped = []results.Skipped{{Params: map[string]string{attack: attack}, Reason: attack}}
	for i := range run.Trials {
		trial := &run.Trials[i]
		trial.Problem = attack
		trial.Violations = []string{attack}
		trial.ErrorsByCode = map[string]uint64{attack: 1}
		trial.Processes[attack] = results.Process{CPUS: 1}
		trial.Events = []results.Event{{Description: attack, Action: eventscript.Action(attack)}}
		trial.Profiles = []string{"javascript:alert(4)", "//example.com/x", attack, attack + "/cpu.pb.gz"}
	}
	r.Summary.Warnings = []warning.Warning{warning.TargetNote.New("note", attack)}
	for i := range r.Summary.Variants {
		v := &r.Summary.Variants[i]
		v.Variant.Params[attack] = fmt.Sprint(attack, i%2)
		v.Variant.Params["chunking"] += attack
		v.Variant.Name = attack
		v.Key = param.Key{{Name: attack, Value: attack}}
		v.Name = attack
		r.ComparisonOf(v.Variant.ID).Verdict = attack
		v.Error = attack
	}
	for i := range r.Answer.Results {
		result := &r.Answer.Results[i]
		result.Conditions = map[string]string{attack: attack}
		result.Attribution = &answer.Attribution{Slower: "v01", Faster: "v02", Stage: "write/" + attack}
	}

	page := reporttest.RenderHTML(t, r)
	assert.Empty(t, reporttest.ActiveContent(t, page))
	assert.Contains(t, page, "&lt;script&gt;alert(1)", "the strings must be escaped, not dropped")
}

// The page is self-contained, has no broken references, and is accessible to screen readers.
func TestHTML(t *testing.T) {
	reference, err := all.Load(reporttest.ReferenceRun) // has histograms
	require.NoError(t, err)
	for name, r := range map[string]*report.Report{
		"topology": reporttest.TopologyReport(), "chunk-size": reporttest.ChunkSizeReport(), "reference": reference,
	} {
		t.Run(name, func(t *testing.T) {
			page := reporttest.RenderHTML(t, r)
			assert.Empty(t, reporttest.ActiveContent(t, page))

			var ids, references []string
			detailRows := 0
			for _, n := range reporttest.Elements(t, page) {
				if id := reporttest.Attribute(n, "id"); id != "" {
					assert.NotContains(t, ids, id, "duplicate id")
					ids = append(ids, id)
				}
				references = append(references, strings.Fields(reporttest.Attribute(n, "aria-labelledby"))...)
				switch {
				case n.Data == "svg" && reporttest.Attribute(n, "aria-hidden") != "true":
					assert.Equal(t, "img", reporttest.Attribute(n, "role"), "a visible svg must be an image with a title")
				case n.Data == "th":
					assert.NotEmpty(t, reporttest.Attribute(n, "scope"), "a th needs a scope")
				case n.Data == "tr" && reporttest.Attribute(n, "class") == "more":
					detailRows++
				case n.Data == "path":
					assert.NotRegexp(t, "NaN|Inf", reporttest.Attribute(n, "d"))
				}
			}
			assert.Subset(t, ids, references)
			assert.Equal(t, len(r.Run.Variants), detailRows)
		})
	}
}

// The page of one load has no table of variants and no baseline, and points from its numbers to its
// warnings.
func TestPageOfPlainLoad(t *testing.T) {
	r, err := all.Load(reporttest.ReferenceRun)
	require.NoError(t, err)
	trial := *r.Run.TrialsOf("v01", results.TrialMeasured)[0]
	trial.LeaderProfile = r.Run.TrialsOf("v01", results.TrialProfile)[0].LeaderProfile
	r.Run.Trials = []results.Trial{trial}
	r.Run.Variants = r.Run.Variants[:1]
	runtest.Plan(r.Run, design.Question{Kind: results.RunLoad})
	r.Run.Warnings.Add(warning.TargetNote.New("note", "noisy"))
	all.Analyze(r)

	throughput := r.Findings.Stats[0].Value
	assert.Contains(t, reporttest.Unwrap(reporttest.RenderText(t, r)), "Throughput "+throughput+" ops/s")
	page, _, _ := strings.Cut(reporttest.RenderHTML(t, r), `id="checks"`)
	for _, want := range []string{
		throughput + " <small>ops/s", `href="#checks"`, "Throughput over time", "Flame graph of the leader<",
	} {
		assert.Contains(t, page, want)
	}
	assert.NotRegexp(t, `baseline|class="variants"`, page)
}
