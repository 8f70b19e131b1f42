package raftbench

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/command/resolve"
	"raftlab/bench/internal/results/param"
	"raftlab/internal/testutil"
)

func TestOptionsMoveTheirSettings(t *testing.T) {
	hashicorp := savedPreset("hashicorp-raft")
	own := presetFile(t, "options: [{name: batchKiB, settings: [batch-size, append-size], unit: KiB}]")
	for _, tt := range testutil.FewIfShort(t, []struct{ flags, name, settings string }{ // of the last variant
		{hashicorp + " --vary MaxAppendEntries=64,256", "MaxAppendEntries=256", "append-count=256 batch-count=256"},
		{hashicorp + " --set MaxAppendEntries=8", "raftkv", "append-count=8 batch-count=8"},
		{hashicorp + " --vary MaxAppendEntries@1=4,8", "MaxAppendEntries@1=8", "append-count@1=8 batch-count@1=8"},
		{hashicorp + " --storage memory --vary MaxAppendEntries=4,8", "MaxAppendEntries=8", "batch-count=8"},
		{"etcd --vary --election-timeout=1000,2s", "--election-timeout=2000", "ElectionTick=20"},
		{"etcd --election-timeout 1000,2s", "--election-timeout=2000", "ElectionTick=20"},
		{"etcd --vary --heartbeat-interval=100,50", "--heartbeat-interval=50", "ElectionTick=20 tick=50ms"},
		{
			"etcd --set --election-timeout=150 --vary --heartbeat-interval=15,10",
			"--heartbeat-interval=10", "ElectionTick=15",
		},
		{
			savedPreset("etcd") + " --vary --heartbeat-interval=100,50",
			"--heartbeat-interval=50", "election-ticks=20 tick=50ms",
		},
		{"openraft-0.9 --vary max_payload_entries=300,75", "max_payload_entries=75", "append-count=75"},
		{
			"ratis --vary raft.server.write.byte-limit=64MiB,8388608",
			"raft.server.write.byte-limit=8MB", "admission-bytes=8MiB",
		},
		{"ratis --set raft.server.log.appender.buffer.byte-limit=4MB", "raftkv", "append-size=4MiB max-request-size=4MiB"},
		{"ratis --vary raft.grpc.flow.control.window=512kb,4m", "raft.grpc.flow.control.window=4MB", "grpc-window=4MiB"},
		{"ratis --link-delay 1ms --set tcp_wmem/tcp_rmem=4MB", "raftkv", "tcp-buffer=4MB"},
		{own + " --vary batchKiB=64,1024", "batchKiB=1024", "append-size=1MiB batch-size=1MiB"},
	}) {
		flags := tt.flags
		r := parseRequest(t, strings.Fields("--topology simulated --preset "+flags)...)
		assert.Equal(t, r, paste(t, r), flags)
		variants := expandRequest(t, r).Measured()
		last := variants[len(variants)-1]
		assert.Equal(t, tt.name, last.Name, flags)
		for field := range strings.FieldsSeq(tt.settings) {
			key, _, _ := strings.Cut(field, "=")
			assert.Equal(t, field, param.Select(last.Config, key).Flags(), flags)
		}
		assert.Equal(t, len(variants) > 1, variants[0].Baseline, flags)
	}
}

func TestOptionErrors(t *testing.T) {
	hashicorp := savedPreset("hashicorp-raft")
	for flags, want := range map[string]string{
		hashicorp + " --vary MaxAppendEntries=64,2048":          "MaxAppendEntries=2048 exceeds the maximum 1024",
		hashicorp + " --set MaxAppendEntries=0":                 "MaxAppendEntries=0 is below the minimum 1",
		hashicorp + " --set MaxAppendEntries=1KiB":              "must be a number",
		hashicorp + " --set MaxAppendEntrys=8":                  "did you mean MaxAppendEntries?",
		hashicorp + " --set TrailingLogs=8":                     "use log-retention instead",
		hashicorp + " --set MaxAppendEntries=8 --batch-count 4": "because both set batch-count",

		"etcd --set max_payload_entries=8":   "requires --preset openraft-0.9",
		"etcd --set election-timeouts=500":   "did you mean --election-timeout?",
		"etcd --set --election-timeout=1MiB": "must be a number of ms",
		"etcd --set --election-timeout=150":  "must be a multiple of tick=100ms",
		"etcd --set --election-timeout=400":  "does not start with an election timeout of 400ms: use 500ms (5 heartbeat",
		"etcd --set ElectionTick=501":        "does not start with an election timeout of 50.1s",
		"etcd --tick 2500us":                 "has no heartbeat interval of 2.5ms",

		"openraft-0.9 --chunking@1 fragment --set snapshot_max_chunk_size=1024": "has no effect without chunking=none",
	} {
		_, _, err := resolve.Request(parseRequest(t, strings.Fields("--preset "+flags)...), withLibraries())
		assert.ErrorContains(t, err, want, flags)
	}
}

// A report must weigh an election timeout as a guarantee, and see whether the load has reached a limit.
func TestOptionsInheritFromTheirSettings(t *testing.T) {
	m := expandRequest(t, parseRequest(t, "--preset", "etcd", "--vary", "--election-timeout=1000,2000"))
	assert.Equal(t, []string{"--election-timeout"}, m.GuaranteeAxes())

	m = expandRequest(t, parseRequest(t, "--preset", savedPreset("hashicorp-raft"), "--vary", "MaxAppendEntries=64,256"))
	evidence := m.Evidence()
	require.NotEmpty(t, evidence["batch-count"])
	assert.Subset(t, evidence["MaxAppendEntries"], evidence["batch-count"])
	assert.Subset(t, evidence["MaxAppendEntries"], evidence["append-count"])
}
