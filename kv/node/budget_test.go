package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/peer"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	"raftlab/kv"
	"raftlab/kv/internal/httpapi"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// slowClient records the reservation's lastProgress each time it receives a chunk.
type slowClient struct {
	*httptest.ResponseRecorder

	reserved *reservation
	progress map[time.Time]bool
}

func (c *slowClient) Write(piece []byte) (int, error) {
	c.progress[c.reserved.lastProgress] = true
	return c.ResponseRecorder.Write(piece)
}

// A reservation shrinks to the actual size of its response. Over HTTP, it records progress while a
// slow client reads a single large value.
func TestReservationTracksHTTPProgress(t *testing.T) {
	b := newResponseBudget(0)
	reserved, err := b.acquire(t.Context(), 64<<20)
	require.NoError(t, err)
	message := &kvv1.BatchResponse{Results: []*kvv1.Result{{Value: make([]byte, 20*responseChunkSize)}}}
	size := int64(proto.Size(message))
	client := &slowClient{ResponseRecorder: httptest.NewRecorder(), reserved: reserved, progress: map[time.Time]bool{}}
	resp := reserved.attach(message, size)
	assert.Equal(t, size, b.reservedBytes)
	httpapi.WriteResponse(client, httptest.NewRequestWithContext(t.Context(), "POST", "/", nil), resp, nil)
	assert.Greater(t, len(client.progress), 20)
	assert.Zero(t, b.reservedBytes)
}

func (b *responseBudget) setStallTimeout(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.stallTimeout = d
	b.released.Broadcast()
}

func (b *responseBudget) used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.reservedBytes
}

// Clients that read their responses get all of them, however small the budget is, and all
// reservations are released.
func TestReadersShareASmallBudget(t *testing.T) {
	for _, server := range []string{"grpc-go", grpcServerInline} {
		t.Run(server, func(t *testing.T) {
			m := startCluster(t, 1, func(o *Options) {
				o.Config.GRPCServer = server
				o.Config.HTTPAddr = "127.0.0.1:0"
			})[0]
			budget := m.Node.kv.budget
			budget.setStallTimeout(time.Hour)
			budget.mu.Lock()
			budget.limit = 0
			budget.mu.Unlock()
			budget.swaps.mu.Lock()
			budget.swaps.limit = 0
			budget.swaps.mu.Unlock()
			ctx := testutil.Context(t)
			key := []byte("k")
			value := bytes.Repeat([]byte("value"), 30_000)
			require.NoError(t, putValue(ctx, m.kv, value))
			var readers sync.WaitGroup
			for range 16 {
				readers.Go(func() {
					got, err := m.kv.Get(ctx, &kvv1.GetRequest{Key: key})
					assert.NoError(t, err)
					assert.Len(t, got.GetValue(), len(value))
					swapped, err := m.kv.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{Key: key})
					assert.NoError(t, err)
					assert.Len(t, swapped.GetValue(), len(value))

					stream, err := m.kv.Stream(ctx)
					require.NoError(t, err)
					operations := []*kvv1.Operation{op(1, opSwap, "k", ""), op(2, opGet, "k", "")}
					assert.NoError(t, stream.Send(&kvv1.StreamRequest{Operations: operations}))
					resp, err := stream.Recv()
					assert.NoError(t, err)
					for _, result := range resp.GetResults() {
						assert.Len(t, result.GetValue(), len(value))
					}

					req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+m.HTTPAddr()+httpapi.KeysPath+"k", nil)
					require.NoError(t, err)
					req.Close = true
					page, err := http.DefaultClient.Do(req)
					require.NoError(t, err)
					var body bytes.Buffer
					_, err = body.ReadFrom(page.Body)
					assert.NoError(t, err)
					assert.NoError(t, page.Body.Close())
					assert.Equal(t, len(value), body.Len())
				})
			}
			readers.Wait()
			for range 16 { // abandoned RPCs also release their reservations
				readers.Go(func() { _, _ = m.kv.Get(testutil.ContextWithTimeout(t, time.Millisecond), &kvv1.GetRequest{Key: key}) })
			}
			readers.Wait()
			testutil.Eventually(t, "all reservations are released", func() bool {
				runtime.GC() // runs the cleanups of buffers that gRPC has dropped
				return budget.used() == 0
			})
		})
	}
}

// fakeClientConn is a remote address that implements clientConn, like those from package listener.
type fakeClientConn struct {
	net.Addr

	conn    net.Conn
	account *connAccount
}

func (c fakeClientConn) ConnState() any    { return c.account }
func (c fakeClientConn) LimitUnsentBytes() {}
func (c fakeClientConn) Disconnect(string) { _ = c.conn.Close() }

// newClientContext returns the context of an RPC on a new connection, and the client's end of that
// connection.
func newClientContext(t *testing.T) (context.Context, net.Conn) {
	t.Helper()
	near, far := net.Pipe()
	addr := fakeClientConn{Addr: near.RemoteAddr(), conn: near, account: newConnAccount()}
	return peer.NewContext(t.Context(), &peer.Peer{Addr: addr}), far
}

// A client requests far more than the budget and reads slowly, which doesn't delay other clients.
// It keeps its connection while it reads and during a short pause, and is disconnected once it has
// stopped reading.
func TestSlowReaderDoesNotDelayOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 4 << 20
		b := newResponseBudget(8 * size)
		slow, slowConn := newClientContext(t)
		slow, disconnect := context.WithCancel(slow)
		defer disconnect()
		granted := make(chan *reservation, 100)
		for range cap(granted) {
			go func() {
				if reserved, err := b.acquire(slow, size); err == nil {
					reserved.startSending(size)
					granted <- reserved
				}
			}()
		}
		other, _ := newClientContext(t)
		for range 10 {
			time.Sleep(responseStallTimeout / 2)
			synctest.Wait()
			assert.LessOrEqual(t, b.used(), b.limit/connShareDivisor+size)
			start := time.Now()
			reserved, err := b.acquire(other, size)
			require.NoError(t, err)
			require.Zero(t, time.Since(start))
			reserved.Release()
			(<-granted).Release()
		}
		stopped := time.Now()
		_, err := slowConn.Read(make([]byte, 1))
		require.ErrorIs(t, err, io.EOF)
		assert.Equal(t, ownStallFactor*responseStallTimeout, time.Since(stopped))
	})
}

// A response that is queued behind another on the same connection doesn't make the client appear
// stalled.
func TestProgressCountsPerConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, _ := newClientContext(t)
		b := newResponseBudget(1 << 20)
		var reservations [2]*reservation
		for i := range reservations {
			reservations[i] = b.acquireNow(ctx, nil, 1<<20)
			reservations[i].startSending(1 << 20)
		}
		start := time.Now()
		go func() {
			for range 10 {
				time.Sleep(time.Second)
				reservations[0].Progress()
			}
		}()
		_, err := b.acquire(t.Context(), 1<<20)
		require.NoError(t, err)
		assert.Equal(t, 10*time.Second+responseStallTimeout, time.Since(start))
	})
}

// The value of a failed compare-and-swap is omitted only if it has been both evicted and
// overwritten.
func TestSwapValueCache(t *testing.T) {
	s, _ := newTestService(t)
	swaps := &swapValueCache{limit: 10}
	ctx, cancel := context.WithCancel(t.Context())
	hold := func(key string) *swapValue {
		put(t, s, key, "old of "+key)
		r, err := s.get([]byte(key))
		require.NoError(t, err)
		return swaps.hold(ctx, []byte(key), &kv.Result{Value: r.Value, ModRevision: r.ModRevision})
	}
	held := []*swapValue{hold("a"), hold("b"), hold("c"), hold("d")}
	put(t, s, "a", "new")
	put(t, s, "c", "new")
	for i, want := range []string{" true", "old of b false", "old of c false"} {
		value, omitted := held[i].reclaim(s.store)
		assert.Equal(t, want, fmt.Sprintf("%s %v", value, omitted))
	}
	cancel()
	testutil.Eventually(t, "the value of a canceled RPC is dropped", func() bool {
		swaps.mu.Lock()
		defer swaps.mu.Unlock()
		return swaps.bytes == 0
	})
}
