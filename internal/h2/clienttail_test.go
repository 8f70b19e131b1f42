package h2

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Requests with tails that share a connection arrive intact and within the server's windows, which
// grpc-go enforces. A response stays intact until it is released.
func TestInvokeEncoded(t *testing.T) {
	for _, window := range []int32{100_000, 8 << 20} {
		lis := testutil.Listen(t)
		server := grpc.NewServer(grpc.StaticStreamWindowSize(window), grpc.StaticConnWindowSize(window))
		kvv1.RegisterKVServer(server, store{})
		go server.Serve(lis) //nolint:errcheck // ends with the server
		t.Cleanup(server.Stop)
		client := open(t, lis)

		var callers sync.WaitGroup
		for i, size := range []int{0, 1, maxFrameSize, 1 << 20, 1<<20 - 9, 2<<20 + 1} {
			callers.Go(func() {
				key := make([]byte, size)
				_, _ = rand.NewChaCha8([32]byte{byte(i)}).Read(key) // it never fails
				request, _ := proto.Marshal(&kvv1.GetRequest{Key: key})
				split := len(request) - size
				response, err := client.InvokeEncoded(t.Context(), kvv1.KV_Get_FullMethodName, request[:split], request[split:])
				assert.NoError(t, err)
				defer response.Release()
				clear(request)

				_, err = kvv1.NewKVClient(client).Get(t.Context(), &kvv1.GetRequest{Key: []byte("another call")})
				assert.NoError(t, err)
				var got kvv1.GetResponse
				assert.NoError(t, proto.Unmarshal(response.Message, &got))
				assert.True(t, bytes.Equal(key, got.GetValue()), "%d bytes differ with a window of %d", size, window)
			})
		}
		callers.Wait()
	}
}

// A request's tail that the socket accepts only in part continues in the output buffer. The windows
// account for exactly the frames that were started, even if the call is canceled in the meantime.
func TestClientWriteTail(t *testing.T) {
	const window = 1 << 20
	tail := make([]byte, window)
	for i := range tail {
		tail[i] = byte(i % 251)
	}
	for _, canceled := range []bool{false, true} {
		conns := socketPair(t)
		require.NoError(t, conns[1].SetWriteBuffer(50_000))
		raw, err := conns[1].SyscallConn()
		require.NoError(t, err)
		call := &clientCall{outgoingMessage: outgoingMessage{id: 1, tail: tail}}
		c := &clientConn{calls: map[uint32]*clientCall{1: call}, sending: []*clientCall{call}}
		c.init(conns[1], maxClientBuffer, c.sendWaiting)
		c.connWindow = window
		c.initialStreamWindow = window
		c.writing = true
		c.rawConn = &hookedSocket{RawConn: raw, beforeWrite: func() {
			if canceled {
				c.cancel(call)
			}
		}}

		c.mu.Lock()
		assert.False(t, c.writeTail(), "the socket is full")
		c.mu.Unlock()
		require.NoError(t, conns[1].Close())
		written, err := io.ReadAll(conns[0])
		require.NoError(t, err)

		sent := window - c.connWindow
		require.Positive(t, sent)
		var want []byte
		for payload := range slices.Chunk(tail[:sent], maxFrameSize) {
			want = append(appendFrameHeader(want, http2.FrameData, 0, 1, len(payload)), payload...)
		}
		if canceled {
			want = appendUint32Frame(want, http2.FrameRSTStream, 1, uint32(http2.ErrCodeCancel))
		} else {
			assert.Len(t, call.tail, len(tail)-sent)
			assert.Equal(t, -sent, call.window)
		}
		assert.True(t, bytes.Equal(want, append(written, c.out...)), "the frames differ; canceled=%v", canceled)
	}
}

// stalledSocket is a socket whose writes wait until resume is closed, and then write nothing.
type stalledSocket struct {
	syscall.RawConn
	resume chan struct{}
}

func (s stalledSocket) SyscallConn() (syscall.RawConn, error) { return s, nil }

func (s stalledSocket) Write(func(uintptr) bool) error {
	<-s.resume
	return nil
}

// A canceled call returns only when the connection no longer reads its tail, which the caller may
// then overwrite.
func TestCanceledCallWaitsForItsTail(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size = 1 << 20
		socket := stalledSocket{resume: make(chan struct{})}
		c := &clientConn{calls: map[uint32]*clientCall{}, nextStreamID: 1}
		c.init(new(recordingConn), maxClientBuffer, c.sendWaiting)
		c.writeDirect = c.writeTail
		c.rawConn = socket
		c.maxStreams = 1
		c.connWindow = size
		c.initialStreamWindow = size

		ctx, cancel := context.WithCancel(t.Context())
		call := &clientCall{message: make([]byte, messageHeaderSize), done: make(chan struct{}, 1)}
		result := make(chan error, 1)
		go func() {
			_, err := c.roundTrip(ctx, method, call, make([]byte, size))
			result <- err
		}()
		synctest.Wait()
		cancel()
		synctest.Wait()
		assert.Empty(t, result, "the call returned while its tail was being written")

		close(socket.resume)
		assert.Equal(t, codes.Canceled, status.Code(<-result))
		assert.Nil(t, call.tail, "a pooled call must not keep the caller's memory alive")
	})
}
