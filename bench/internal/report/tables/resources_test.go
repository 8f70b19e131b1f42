package tables_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/report"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/export"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/reporttest"
	"raftlab/bench/internal/testsupport/runtest"
)

// resourceUse describes the trials of a variant.
type resourceUse struct {
	cpu, link   float64
	peer, waits uint64 // without a peer, there is no link
	fsyncs      uint64 // for 120 writes
}

func (u resourceUse) record(t *results.Trial) {
	t.Counters = map[string]uint64{"grpc_window_reached": u.waits, "chunk_size_reached": 5}
	t.BusiestWAL = results.WALUsage{Writes: 120, Fsyncs: u.fsyncs}
	t.Utilization = results.Utilizations{{Resource: results.Resource{Kind: results.ResourceCPU}, Busy: u.cpu}}
	if u.peer != 0 {
		link := results.Resource{Kind: results.ResourceLink, Node: 1, Peer: u.peer}
		t.Utilization = append(t.Utilization, results.Utilization{Resource: link, Busy: u.link})
	}
}

func resourcesReport(greedy, none resourceUse) *report.Report {
	return resourcesReportAgainst("none", greedy, none)
}

// resourcesReportAgainst compares batching=greedy with a strategy of the given name.
func resourcesReportAgainst(strategy string, greedy, other resourceUse) *report.Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{Name: "x", Axes: []string{"batching"}, Repetitions: 4, DurationS: 1})
	first := b.AddMeasured(1000, 1e6, "batching=greedy").ID
	second := b.AddMeasured(1000, 1e6, "batching="+strategy).ID
	b.AddTrials()
	runtest.EditTrials(b.Run, first, greedy.record)
	runtest.EditTrials(b.Run, second, other.record)
	return reporttest.NewReport(b.Run)
}

func TestComparisonNamesTheBusiestResources(t *testing.T) {
	r := resourcesReport(
		resourceUse{cpu: 0.97, link: 0.09, peer: 3, fsyncs: 10},
		resourceUse{cpu: 0.5, link: 0.99, peer: 2, waits: 500},
	)
	page := reporttest.VisibleText(reporttest.RenderHTML(t, r))
	for _, text := range []string{reporttest.RenderText(t, r), page} {
		assert.Contains(t, reporttest.Unwrap(text), "batching busiest resource writes/fsync limits hit "+
			"greedy CPU 97% 12 – none link 1→2 99% – grpc-window")
	}
	assert.Contains(t, reporttest.RenderHTML(t, r), "CPU 97%, link 1→3 9%", "the details have all resources")
	assert.Contains(t, reporttest.Unwrap(reporttest.RenderJSON(t, r)),
		`"peer": 2, "busy": 0.99 } ], "limits_hit": { "chunk-size": 20, "grpc-window": 2000 }`)
}

func TestComparisonOmitsWhatTellsNoVariantApart(t *testing.T) {
	r := resourcesReport(resourceUse{cpu: 0.08, waits: 5}, resourceUse{cpu: 0.02, waits: 500})
	text := reporttest.RenderText(t, r)
	assert.NotContains(t, text, "busiest")
	assert.Contains(t, text, "Limits hit by every variant: grpc-window\n")
	assert.Equal(t, 1, strings.Count(text, "grpc-window"))
	assert.Contains(t, reporttest.RenderHTML(t, r), "grpc-window (2,000 times)", "the details have the counts")
}

func TestSplittingIsNotReportedAsALimit(t *testing.T) {
	text := reporttest.Unwrap(reporttest.RenderText(t, resourcesReport(resourceUse{cpu: 0.97}, resourceUse{cpu: 0.5})))
	assert.Contains(t, text, "batching busiest resource greedy CPU 97% none CPU 50%")
}

func TestSplittingIsReportedIfItCostsRoundTrips(t *testing.T) {
	for _, tt := range []struct{ transport, alsoHit, want string }{
		{transport: "stream"},
		{transport: "unary", want: "append-size, chunk-size, max-message-size"},
		{transport: "stream", alsoHit: "inflight-messages", want: "append-size, inflight-messages"},
		{transport: "stream", alsoHit: "inflight-bytes", want: "inflight-bytes"}, // larger appends would not help
		{transport: "stream", alsoHit: "max-request-size", want: "max-request-size"},
	} {
		v := &answer.VariantSummary{LimitsHit: map[string]uint64{}}
		v.Variant.Config = map[string]string{"peer-transport": tt.transport}
		for limit := range strings.FieldsSeq("append-size batch-count batch-size chunk-size max-message-size " + tt.alsoHit) {
			v.LimitsHit[limit] = 1
		}
		assert.Equal(t, tt.want, strings.ReplaceAll(tables.LimitsHit(v), " (once)", ""), tt)
	}
}

func TestSplittingIsReportedIfItCostsFsyncs(t *testing.T) {
	for _, tt := range []struct{ loop, storage, want string }{
		{loop: "blocking", storage: "wal"},
		{loop: "serial", storage: "memory"},
		{loop: "serial", storage: "wal", want: "append-count, append-size, batch-count, batch-size"},
	} {
		v := &answer.VariantSummary{
			LimitsHit: map[string]uint64{"append-count": 1, "append-size": 1, "batch-count": 1, "batch-size": 1},
		}
		v.Variant.Config = map[string]string{"raft-loop": tt.loop, "storage": tt.storage}
		assert.Equal(t, tt.want, strings.ReplaceAll(tables.LimitsHit(v), " (once)", ""), tt)
	}
}

func TestResourcesAreLeftToThePageIfTheTerminalHasNoRoom(t *testing.T) {
	r := resourcesReportAgainst(strings.Repeat("x", 83), resourceUse{cpu: 0.97}, resourceUse{cpu: 0.5})
	assert.NotContains(t, reporttest.RenderText(t, r), "busiest resource")
	assert.Contains(t, reporttest.RenderHTML(t, r), "busiest resource")

	assert.Empty(t, tables.BriefResourcesSection(resourcesReport(resourceUse{cpu: 0.97}, resourceUse{cpu: 0.5}), 1).Blocks)
}

func TestEveryFormatHasTheLongestRPCOfAllTrials(t *testing.T) {
	for _, strategy := range []string{"none", strings.Repeat("x", 60)} { // the latter crowds out other columns
		run := resourcesReportAgainst(strategy, resourceUse{cpu: 0.97, waits: 9}, resourceUse{cpu: 0.5}).Run
		runtest.EditTrials(run, "v01", func(t *results.Trial) { t.LongestRPCNs = int64(t.Repetition) * 200e6 })
		runtest.EditTrials(run, "v02", func(t *results.Trial) {
			t.LongestRPCNs = 70e9
			t.CensoredMetrics = []string{results.MetricLongestRPC}
		})
		r := reporttest.NewReport(run)
		for _, text := range []string{reporttest.RenderText(t, r), reporttest.VisibleText(reporttest.RenderHTML(t, r))} {
			assert.Regexp(t, "longest RPC .* 800 ms .* at least 70 s", reporttest.Unwrap(text))
		}
		assert.Contains(t, tables.Resources(r.Variant("v01")).Items, doc.Property{Name: "Longest RPC", Value: "800 ms"})
		assert.Contains(t, reporttest.RenderJSON(t, r), results.MetricLongestRPC)
		var csv strings.Builder
		assert.NoError(t, export.WriteCSV(&csv, []*report.Report{r}))
		assert.Regexp(t, "(?s)longest RPC.*,800,", csv.String())
	}
}
