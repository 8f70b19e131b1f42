package testbed

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
)

func TestSampleDoesNotWaitForPartitionedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		bed := scriptedTestbed(nil)
		bed.CutOff = bed.Nodes.Node(2)
		bed.Observe = func(ctx context.Context, n *cluster.Node) (*target.Observation, error) {
			if n != bed.CutOff {
				return &target.Observation{}, nil
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		start := time.Now()
		assert.Equal(t, 2, bed.Sample(ctx).Nodes())
		assert.Equal(t, time.Second, time.Since(start))
	})
}
