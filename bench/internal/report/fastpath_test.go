package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/analysis"
	"raftlab/bench/internal/results"
)

// The terminal, the page and the JSON give the share of Raft messages that took the fast path.
func TestFastPathShare(t *testing.T) {
	d := ranked()
	assert.NotContains(t, render(t, d.text), "fast path", "no node counted its messages")

	first, second := &d.Run.Variants[0], &d.Run.Variants[1]
	for i := range d.Run.Trials {
		trial := &d.Run.Trials[i]
		fast := map[string]uint64{first.ID: 990, second.ID: 0}
		if n, ok := fast[trial.Variant]; ok {
			trial.Counters = map[string]uint64{"peer_messages": 1000, "peer_messages_fast_path": n}
		}
	}
	d.Summary = analysis.Summarize(d.Run)
	assert.InDelta(t, 0.99, d.variant(first.ID).Metrics[results.MetricFastPathFraction].Center, 1e-9)
	text := strings.Join(strings.Fields(render(t, d.text)), " ")
	assert.Contains(t, text, "Raft messages on the peer fast path: from 0% ("+second.Name+") to 99% ("+first.Name+").")
	assert.Contains(t, render(t, d.WriteHTML), "share of Raft messages that took the peer fast path")
}
