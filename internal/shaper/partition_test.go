package shaper_test

import (
	"context"
	"io"
	"net"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/metric"
	"raftlab/internal/shaper"
)

// partitionFor partitions the path now, and later gives it a link with the usual delay and the given bandwidth.
func (p *path) partitionFor(d time.Duration, bandwidth int64) {
	change := func(isPartitioned bool) {
		tcp := shaper.TCP{Partition: isPartitioned, Waits: &p.waits}
		next := shaper.NewLink(delay, 0, bandwidth, new(metric.BusyTime), tcp)
		p.link.Swap(next).Retire(next)
	}
	change(true)
	time.AfterFunc(d, func() { change(false) })
}

// The partition ends between two polls, which must not make the bytes late.
func TestHeldBytesCrossTheHealedLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const length, bandwidth = 1005 * ms, 100e3
		p := newPath(t, delay, bandwidth, shaper.TCP{})
		p.send(100)
		synctest.Wait()
		p.partitionFor(length, bandwidth)
		p.send(50_000)
		early := p.receive(100)
		assert.Equal(t, delay+ms, early, "these bytes had left")
		assert.InDelta(t, length+500*ms+delay, early+p.receive(50_000), float64(ms))
	})
}

func TestPartitionFillsTheSendBuffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPath(t, delay, 0, shaper.TCP{})
		p.partitionFor(2*time.Second, 0)
		require.NoError(t, p.from.SetWriteDeadline(time.Now().Add(time.Second)))
		n, err := p.from.Write(make([]byte, 1<<20))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		assert.Equal(t, 64<<10, n)
		assert.Equal(t, time.Second+delay, p.receive(n), "what a write has accepted is not lost")
	})
}

func TestSlowStartFollowsAPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 << 20
		p := newPath(t, delay, 0, shaper.TCP{})
		cold := p.transfer(size)
		p.transfer(size)
		require.Less(t, p.transfer(size), cold/4)
		p.partitionFor(5*time.Second, 0)
		assert.InDelta(t, 5*time.Second+cold, p.transfer(size), float64(rtt))
	})
}

func TestTimedOutPartitionClosesOnlyEarlierConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		link := shaper.New(0, 0, 0, nil)
		write := func(c net.Conn) error {
			_, err := c.Write([]byte{1})
			return err
		}
		process, exit := context.WithCancel(t.Context())
		defer exit()
		connect := func() net.Conn {
			near, _ := net.Pipe()
			return shaper.NewConn(near, shaper.Route{Link: func() *shaper.Shaper { return link }, Process: process})
		}
		earlier := connect()
		link = shaper.NewLink(0, 0, 0, nil, shaper.TCP{Partition: true, TimedOut: true})
		require.ErrorIs(t, write(earlier), net.ErrClosed)
		_, err := earlier.Read(make([]byte, 1))
		require.ErrorIs(t, err, net.ErrClosed)

		later := connect()
		require.NoError(t, write(later))
		require.NoError(t, later.Close())
	})
}

func TestPartitionHoldsBackCloseAndConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPath(t, delay, 0, shaper.TCP{})
		near, far := net.Pipe()
		start := time.Now()
		p.partitionFor(time.Second, 0)
		require.NoError(t, shaper.NewConn(near, shaper.Route{Link: p.link.Load}).Close())
		_, err := far.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		assert.InDelta(t, time.Second, time.Since(start), float64(shaper.PollInterval))

		start = time.Now()
		p.partitionFor(1005*ms, 0)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		require.ErrorIs(t, shaper.AwaitHealing(ctx, p.link.Load), context.DeadlineExceeded)
		require.NoError(t, shaper.AwaitHealing(t.Context(), p.link.Load))
		assert.Equal(t, 1005*ms, time.Since(start))
	})
}
