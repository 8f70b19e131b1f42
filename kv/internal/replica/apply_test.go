package replica

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv"
)

// blockingWaiter is a Waiter that holds up the goroutine that calls it, until the channel is closed.
type blockingWaiter chan struct{}

func (s blockingWaiter) Done(int, kv.Result, error) { <-s }

// A small entry is applied without the apply goroutine only if that has no earlier entries left.
func TestSmallEntryWaitsForTheApplyGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, all := startReplicas(t, 2, nil)
		formCluster(t, all)
		stalled, other := all[0], all[1]
		large := strings.Repeat("v", 2*maxInlineApplyBytes)

		// Only a leader has waiters, and only a follower's writes always count as lone ones.
		stall := make(blockingWaiter)
		command := kv.Command{Kind: kv.KindPut, Key: []byte("stall"), Value: []byte(large)}
		require.NoError(t, stalled.Submit([]Write{{Command: command, Waiter: stall}}))
		time.Sleep(time.Second)
		before := stalled.store.State().Index
		_, err := stalled.TransferLeadership(t.Context(), 2)
		assert.NoError(t, err)
		time.Sleep(time.Second)

		for _, value := range []string{large, "small"} {
			_, err = put(other, "key", value)
			assert.NoError(t, err)
			time.Sleep(time.Second) // until the follower knows of the commit
		}
		assert.Equal(t, before, stalled.store.State().Index, "entries were applied ahead of the apply goroutine")

		close(stall)
		value, err := read(stalled, "key")
		require.NoError(t, err)
		assert.Equal(t, "small", value)
	})
}
