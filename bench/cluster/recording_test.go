package cluster_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/cluster"
	"raftlab/bench/internal/testsupport/clustertest"
	"raftlab/internal/simcpu"
	"raftlab/internal/testutil"
	"raftlab/kv/node"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

func TestRecordingInEachTopology(t *testing.T) {
	t.Parallel()
	for name, cfg := range topologies() {
		t.Run(name, func(t *testing.T) {
			cfg.Nodes = 1
			c := clustertest.Start(t, cfg)
			ctx, n := t.Context(), c.Nodes()[0]
			for _, budget := range []int{0, node.MaxRecordedEvents + 1} {
				assert.ErrorContains(t, c.StartRecording(ctx, n, time.Time{}, budget), "must be between 1 and")
			}
			for start, wantRoles := range map[time.Time]int{{}: 1, time.Now().Add(time.Hour): 0} {
				require.NoError(t, c.StartRecording(ctx, n, start, 1))
				recording, err := c.StopRecording(ctx, n)
				require.NoError(t, err)
				assert.Len(t, recording.GetRoles(), wantRoles)
			}
		})
	}
}

// The clock stands still while a simulated node works, but its recording shows the time that this takes.
func TestRecordingIsCausalWithACPUAndARestart(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.InVirtualTime(t, func(t *testing.T) {
		ctx := t.Context()
		cfg := cluster.Config{Hardware: cluster.Hardware{Cores: 1}, Meter: simcpu.NewMeter(new(steadyProcess))}
		c := startSimulated(t, cfg, "storage=wal", "link-delay=1ms")
		nodes := c.Nodes()
		for _, n := range nodes {
			require.NoError(t, c.StartRecording(ctx, n, time.Time{}, 2000))
		}
		time.Sleep(time.Second)
		require.NoError(t, c.Node(3).Kill())
		restarted, err := c.Restart(ctx, 3)
		require.NoError(t, err)
		require.NoError(t, c.StartRecording(ctx, restarted, time.Time{}, 2000))
		_, err = newClient(t, c).Put(ctx, []byte("key"), nil)
		require.NoError(t, err)
		time.Sleep(time.Second)

		var parts []*labv1.Recording
		arrivals := map[string]int64{}
		for _, n := range append(nodes, restarted) {
			part, err := c.StopRecording(ctx, n)
			require.NoError(t, err)
			parts = append(parts, part)
			for _, m := range part.GetReceived() {
				require.Zero(t, arrivals[m.GetId().String()], "%v has arrived twice", m)
				arrivals[m.GetId().String()] = m.GetUnixNanos()
			}
		}
		for _, part := range parts {
			joined := 0
			for _, m := range part.GetSent() {
				if at, ok := arrivals[m.GetId().String()]; ok {
					joined++
					require.GreaterOrEqual(t, time.Duration(at-m.GetUnixNanos()), time.Millisecond, m)
				}
				for _, cause := range part.GetReceived() {
					require.NotEqual(t, cause.GetUnixNanos(), m.GetUnixNanos(), "a response takes CPU time")
				}
			}
			assert.Positive(t, joined)
		}
	})
}
