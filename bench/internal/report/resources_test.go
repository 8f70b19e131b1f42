package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/results"
	"raftlab/bench/internal/testsupport/runtest"
)

// resourceUse describes the trials of a variant.
type resourceUse struct {
	cpu, link    float64
	peer, splits uint64 // without a peer, there is no link
	fsyncs       uint64 // for 120 writes
}

func (u resourceUse) record(t *results.Trial) {
	t.Counters = map[string]uint64{"chunk_size_reached": u.splits, "commands_applied": 120, "wal_fsyncs": u.fsyncs}
	t.Utilization = results.Utilizations{{Resource: results.Resource{Kind: results.ResourceCPU}, Busy: u.cpu}}
	if u.peer != 0 {
		link := results.Resource{Kind: results.ResourceLink, Node: 1, Peer: u.peer}
		t.Utilization = append(t.Utilization, results.Utilization{Resource: link, Busy: u.link})
	}
}

func resourcesReport(greedy, none resourceUse) *Report {
	return resourcesReportAgainst("none", greedy, none)
}

// resourcesReportAgainst compares batching=greedy with a strategy of the given name.
func resourcesReportAgainst(strategy string, greedy, other resourceUse) *Report {
	b := runtest.NewBuilder(1, results.ExperimentInfo{Name: "x", Axes: []string{"batching"}, Repetitions: 4, DurationS: 1})
	first := b.AddMeasured(1000, 1e6, "batching=greedy").ID
	second := b.AddMeasured(1000, 1e6, "batching="+strategy).ID
	b.AddTrials()
	runtest.EditTrials(b.Run, first, greedy.record)
	runtest.EditTrials(b.Run, second, other.record)
	return newReport(b.Run)
}

func TestComparisonShowsResources(t *testing.T) {
	for name, tt := range map[string]struct {
		greedy, none resourceUse
		want         string
	}{
		"alike": {
			greedy: resourceUse{cpu: 0.12, link: 1, peer: 2, splits: 1},
			none:   resourceUse{cpu: 0.09, link: 0.999, peer: 3, splits: 2},
			want:   "Utilization CPU 9–12%, busiest link 100% Limits hit chunk-size",
		},
		"utilization differs": {
			greedy: resourceUse{cpu: 0.97},
			none:   resourceUse{cpu: 0.5},
			want:   "Utilization CPU batching=greedy 97% batching=none 50%",
		},
		"one has a link": {
			greedy: resourceUse{cpu: 0.5},
			none:   resourceUse{cpu: 0.5, link: 0.09, peer: 2},
			want:   "Utilization CPU link 1→2 batching=greedy 50% – batching=none 50% 9%",
		},
		"similar group commits": {
			greedy: resourceUse{cpu: 0.5, fsyncs: 10},
			none:   resourceUse{cpu: 0.5, fsyncs: 12},
			want:   "Utilization CPU 50% WAL 10–12 writes per fsync",
		},
		"group commits differ": {
			greedy: resourceUse{cpu: 0.5, fsyncs: 10},
			none:   resourceUse{cpu: 0.5, fsyncs: 120},
			want:   "Utilization CPU writes/fsync batching=greedy 50% 12 batching=none 50% 1",
		},
		"one has no fsyncs": {
			greedy: resourceUse{cpu: 0.5, fsyncs: 10},
			none:   resourceUse{cpu: 0.5},
			want:   "Utilization CPU writes/fsync batching=greedy 50% 12 batching=none 50% –",
		},
		"one hits a limit": {
			greedy: resourceUse{cpu: 0.5, splits: 500},
			none:   resourceUse{cpu: 0.5},
			want:   "Utilization CPU limits hit batching=greedy 50% chunk-size (2,000 times) batching=none 50% –",
		},
	} {
		assert.Contains(t, unwrap(renderText(t, resourcesReport(tt.greedy, tt.none))), tt.want, name)
	}
}

func TestResourcesWithLongLabelsFitTheTerminal(t *testing.T) {
	for length, want := range map[int]string{
		56: "x 50% chunk-size (2,000 times)",
		57: "x 50% Limits hit chunk-size (1 of 2 variants)",
		83: "Utilization CPU 50–97% Limits hit chunk-size (1 of 2 variants)",
	} {
		r := resourcesReportAgainst(strings.Repeat("x", length), resourceUse{cpu: 0.97}, resourceUse{cpu: 0.5, splits: 500})
		assert.Contains(t, unwrap(renderText(t, r)), want)
		assert.Contains(t, renderHTML(t, r), "2,000 times", "a page has room")
	}
}

func TestResourcesInEveryFormat(t *testing.T) {
	r := resourcesReport(resourceUse{cpu: 0.97}, resourceUse{cpu: 0.5, link: 0.09, peer: 2, splits: 5})
	for _, text := range []string{renderHTML(t, r), render(t, Digest(r).WriteMarkdown)} {
		assert.Contains(t, text, "link 1→2")
		assert.Contains(t, text, "20 times")
	}
	assert.Contains(t, unwrap(renderJSON(t, r)),
		`{ "kind": "link", "node": 1, "peer": 2, "busy": 0.09 } ], "limits_hit": { "chunk-size": 20 }`)

	withoutRoom := unwrap(renderText(t, r, r, r, r, r, r))
	assert.Contains(t, withoutRoom, "CPU 50–97%, link 1→2 9% (1 of 2 variants) Limits hit chunk-size (1 of 2 variants)")
}
