package lab_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/analysis/answer"
	"raftlab/bench/internal/analysis/answer/stage"
	"raftlab/bench/internal/report/doc"
	"raftlab/bench/internal/report/tables"
	"raftlab/bench/internal/testsupport/runtest"
	"raftlab/internal/testutil"
)

// simulateHosted returns the summary of one simulated trial of hosted nodes, and its stages as the terminal shows them.
func simulateHosted(t *testing.T, fixed string) (*answer.VariantSummary, string) {
	t.Helper()
	useHostedTargets(t)
	run, _, err := tryExecute(t, "fixed: {topology: simulated, cores: 0, storage: wal, keys: 16, "+fixed+"}\n"+
		"measure: {warmup: 500ms, duration: 2s, repetitions: 1}", func(*options) {})
	require.NoError(t, err)
	v := &runtest.Summarize(run).Variants[0]
	var text strings.Builder
	require.NoError(t, doc.Document{Sections: []doc.Section{{Blocks: tables.Stages(v)}}}.WriteText(&text))
	return v, strings.Join(strings.Fields(text.String()), " ")
}

func TestStallOfHostedNodesIsChargedToTheirCode(t *testing.T) {
	v, text := simulateHosted(t,
		"target: buggy, bug: stall, disk-delay: 1ms, disk-delay-p99: 0, link-delay: 1ms, clients: 1")
	b := v.Breakdown(stage.WritePath.Stages(), stage.AllRequests)
	require.NotNil(t, b)
	assert.InDelta(t, 3.1e6, b.Of(stage.Hardware), 0.1e6)
	assert.InDelta(t, 0.38, b.Of(stage.Code)/b.TotalNs, 0.03, "it stalls for 100 of every 250 ms")
	assert.Contains(t, text, "the nodes' code")
	assert.Regexp(t, `no put completed for about 9\d(\.\d)? ms longer than the links and fsyncs explain`, text)
	assert.NotContains(t, text, "RPC")
}

func TestQueueingOfHostedNodesIsNotChargedToTheirCode(t *testing.T) {
	for name, fixed := range testutil.OnlyIfShort(t, map[string]string{
		"a limit":        "batch: 2, clients: 32, disk-delay: 2ms, disk-delay-p99: 25ms, link-delay: 5ms, link-jitter: 2ms",
		"a slow disk":    "clients: 8, value-size: 32KiB, disk-delay: 1ms, disk-bandwidth: 5MB/s",
		"a slow link":    "clients: 8, value-size: 32KiB, link-delay: 1ms, link-bandwidth: 5MB/s",
		"a slow NIC":     "clients: 8, value-size: 32KiB, link-delay: 1ms, nic-bandwidth: 10MB/s",
		"distant client": "clients: 1, client-delay: 25ms, disk-delay: 1ms",
	}, "a limit") {
		v, text := simulateHosted(t, "target: toy, "+fixed)
		b := v.Breakdown(stage.WritePath.Stages(), stage.AllRequests)
		require.NotNil(t, b, name)
		assert.Zero(t, b.Of(stage.Code), name)
		assert.NotContains(t, text, "code", name)
	}
}

func TestSlowFsyncOfHostedNodesIsNoQueue(t *testing.T) {
	v, _ := simulateHosted(t, "target: toy, nodes: 1, clients: 1, disk-delay: 2ms, disk-delay-p99: 10ms")
	b := v.Breakdown(stage.WritePath.Stages(), stage.AllRequests)
	require.NotNil(t, b)
	assert.InEpsilon(t, b.TotalNs, b.Of(stage.Hardware), 0.05, "a single client waits for nobody")
}

func TestFaultsAndLossesLeaveHostedNodesWithoutStages(t *testing.T) {
	testutil.SkipIfShort(t)
	for _, fixed := range []string{"events: slow leader by 100ms at 1s for 500ms", "link-loss: 0.05"} {
		_, text := simulateHosted(t, "target: toy, clients: 1, link-delay: 5ms, "+fixed)
		assert.Empty(t, text, fixed)
	}
}
