package storage_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv/internal/storage"
	"raftlab/kv/internal/storage/storagetest"
)

// Whichever operation on the file system a kill follows, it is the last one, and the directory opens
// again.
func TestNothingChangesAfterKill(t *testing.T) {
	for killAt := 1; ; killAt++ {
		f := newTestDir(t)
		f.opts.SegmentSize = 1 << 10
		d := open(t, f.opts)
		ops := 0
		f.fs.BeforeOp = func(op storagetest.Op) error {
			if op.Kind == "startwriteback" { // the kernel writes pages back without a process, too
				return nil
			}
			ops++
			assert.LessOrEqual(t, ops, killAt, "%s follows the kill", op)
			if ops == killAt {
				d.Kill()
			}
			return nil
		}

		// These calls fail from the kill on.
		for index := uint64(1); index <= 30; index += 10 {
			_ = d.Write([]*raftpb.Message{appendMessage(index, 10, 1, 1, 1, index+9)})
			_ = trySaveSnapshot(d, index, writeState(index, 1, "state"))
			_ = d.Release(index)
		}
		_ = d.SetClusterID(7)
		err := d.Close()
		if ops < killAt {
			require.NoError(t, err)
			return
		}

		f.fs.BeforeOp = nil
		reopened, err := storage.Open(f.opts)
		require.NoError(t, err, "after a kill at operation %d", killAt)
		require.NoError(t, reopened.Close())
	}
}
