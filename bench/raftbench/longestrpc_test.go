package raftbench

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	"raftlab/transport"
)

func TestTimeSlicesMeasureTheLongestRPC(t *testing.T) {
	testutil.SkipIfShort(t)
	retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
		out := newRunPath(t)
		args := strings.Fields("run --peer-transport stream,unary -c 2 --keys 4 --warmup 50ms -d 300ms " +
			"--repetitions 1 --slices long --out")
		code, _, stderr := raftbench(t.Context(), append(args, out, useBuiltServer())...)
		if !assert.Equal(try, exitDone, code, stderr) {
			return
		}
		for _, trial := range readRun(t, out).Trials {
			assert.Equal(try, trial.Variant == "v02", trial.LongestRPCNs > 0, trial.Variant)
		}
	})
}

func TestExternalClusterReportsItsLongestRPC(t *testing.T) {
	testutil.SkipIfShort(t)
	cfg := cluster.Config{Topology: cluster.InProcess, Nodes: 3, Node: node.DefaultConfig()}
	cfg.Node.PeerTransport = transport.PeerTransportUnary
	c, err := cluster.Start(t.Context(), cfg)
	require.NoError(t, err)
	defer func() { assert.NoError(t, c.Close()) }()

	retry(t, func(try *attempt) { // a busy machine may complete no operation in so short a trial
		args := strings.Fields("run -c 2 --keys 4 --warmup 0s -d 300ms --endpoints " + c.Node(1).Addr)
		_, stdout, stderr := raftbench(t.Context(), append(args, "--out", newRunPath(t))...)
		assert.Contains(try, stdout, "Longest RPC", stderr)
	})
}
