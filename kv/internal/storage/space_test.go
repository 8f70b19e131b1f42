package storage_test

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/raft/v3/raftpb"

	"raftlab/kv/internal/storage"
)

// The journal waits while the disk is full. Nothing is lost, whether space is freed or the
// node stops.
func TestJournalWaitsForSpace(t *testing.T) {
	for _, freed := range []bool{true, false} {
		t.Run(fmt.Sprintf("freed=%v", freed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFolder(t)
				d := open(t, f.o)
				write(t, d, message(1, 1, 1, 1, 1, 0))
				f.fs.SetCapacity(1)
				written := make(chan error, 1)
				go func() {
					for i := uint64(2); i < 5000; i++ { // more than the journal has ahead
						if err := d.Write([]*raftpb.Message{message(i, 1, 1, 0, 0, 0)}); err != nil {
							written <- err
							return
						}
					}
					written <- nil
				}()
				time.Sleep(10 * time.Second)
				require.True(t, d.Stalled(), "the journal does not wait")
				require.LessOrEqual(t, len(written), 0)
				free, reserve := d.Space()
				assert.Less(t, free, reserve, "%d bytes are free, the reserve is %d", free, reserve)
				if freed {
					f.fs.SetCapacity(0)
				} else {
					d.StopWaitingForSpace()
				}
				err := <-written
				if freed != (err == nil) || !freed && !errors.Is(err, storage.ErrNoSpace) {
					t.Errorf("the write that waited: %v", err)
				}
				if freed {
					_ = d.CheckSpace()
					assert.False(t, d.Stalled(), "the journal still waits")
				}
				f.fs.SetCapacity(0)
				_ = d.Close() // repeats the error
				last, _ := open(t, f.o).Log().LastIndex()
				if last == 0 || freed && last != 4999 {
					t.Errorf("the log ends at %d", last)
				}
			})
		})
	}
}

// While space is scarce, a node keeps no spare files.
func TestScarceSpace(t *testing.T) {
	f := newFolder(t)
	f.o.SegmentSize = 100
	d := open(t, f.o)
	for i := uint64(1); i <= 9; i++ {
		write(t, d, message(i, 1, 1, 1, 1, i-1))
		if i == 3 || i == 6 || i == 8 {
			snapshot(t, d, i-1, 1, strings.Repeat("x", 1000))
			require.NoError(t, d.Release(i-1))
		}
	}
	spares := func() int {
		names, err := f.fs.List(f.o.Dir)
		require.NoError(t, err)
		return len(slices.DeleteFunc(names, func(name string) bool { return !strings.HasSuffix(name, ".tmp") }))
	}
	assert.False(t, d.CheckSpace(), "space is scarce on an empty disk")
	require.NotZero(t, spares(), "nothing to free")
	f.fs.SetCapacity(16 << 20)
	assert.True(t, d.CheckSpace(), "space is not scarce")
	assert.Zero(t, spares())
	// The reserve covers the last snapshot and everything written since it began.
	_, reserve := d.Space()
	require.True(t, reserve >= 16<<20+1000+80, "the reserve is %d bytes", reserve)
	require.True(t, reserve <= 17<<20, "the reserve is %d bytes", reserve)
	f.fs.Kill()
	d = open(t, f.o)
	want(t, d, 8, 9, 1, 1, 8)
	_, after := d.Space()
	assert.GreaterOrEqual(t, after, reserve, "the journal from before a restart counts")
}

// While space is scarce, the journal keeps some from other programs. That is still free for this
// node: otherwise the node would refuse writes although there is room for them.
func TestKeptSpaceIsFree(t *testing.T) {
	f := newFolder(t)
	f.use(func(d *storage.Disk) {
		write(t, d, message(1, 1, 1, 1, 1, 1))
		f.fs.SetCapacity(31 << 20)
		left, err := f.fs.Free("")
		require.NoError(t, err)
		for range 3 {
			require.True(t, d.CheckSpace(), "space is not scarce")
			free, reserve := d.Space()
			assert.Equal(t, left, free)
			assert.Greater(t, free, reserve)
		}
		now, err := f.fs.Free("")
		require.NoError(t, err)
		assert.Less(t, now, left, "nothing is kept")
		assert.NoError(t, d.SaveSnapshot(meta(1, 1), func(w io.Writer) (err error) {
			for range 16 { // 1 MiB more than the reserve is for: the journal may grow before it is measured
				_, err = w.Write(make([]byte, 1<<20))
			}
			return err
		}))
	})
}

// A snapshot that doesn't fit leaves room for the journal.
func TestSnapshotLeavesRoom(t *testing.T) {
	f := newFolder(t)
	f.use(func(d *storage.Disk) {
		write(t, d, message(1, 1, 1, 1, 1, 1))
		f.fs.SetCapacity(20 << 20)
		size := 0
		err := d.SaveSnapshot(meta(1, 1), func(w io.Writer) (err error) {
			for ; err == nil; size++ {
				_, err = w.Write(make([]byte, 1<<20))
			}
			return err
		})
		require.ErrorIs(t, err, storage.ErrNoSpace, "after %d MiB", size)
		require.GreaterOrEqual(t, size, 8, "after %d MiB", size)
		require.LessOrEqual(t, size, 13, "after %d MiB", size)
		write(t, d, message(2, 1, 1, 0, 0, 0))
		snapshot(t, d, 1, 1, "it fits")
	})
}
