package h2

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"raftlab/internal/testutil"
)

// dataFrames returns DATA frames of stream 1 with the given sizes and distinct payloads.
func dataFrames(sizes ...int) []byte {
	var frames []byte
	for i, size := range sizes {
		frames = appendFrameHeader(frames, http2.FrameData, 0, 1, size)
		frames = append(frames, bytes.Repeat([]byte{byte(i + 1)}, size)...)
	}
	return frames
}

// socketPair returns two connected sockets. Unlike with TCP, what one has written can be read from
// the other at once.
func socketPair(t *testing.T) (conns [2]*net.UnixConn) {
	t.Helper()
	fds, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	require.NoError(t, err)
	for i, fd := range fds {
		file := os.NewFile(uintptr(fd), "socket")
		conn, err := net.FileConn(file)
		require.NoError(t, err)
		require.NoError(t, file.Close())
		t.Cleanup(func() { _ = conn.Close() })
		conns[i] = conn.(*net.UnixConn)
		require.NoError(t, conns[i].SetReadBuffer(bulkReadSize))
		require.NoError(t, conns[i].SetWriteBuffer(bulkReadSize))
	}
	return conns
}

// A large message is read into a bulk buffer, which the connection gives up before it waits for the
// client, without losing the start of a frame.
func TestBulkReads(t *testing.T) {
	conns := socketPair(t)
	client := conns[0]
	c := newServerConn(conns[1], &echo{}, nil, Limits{})
	c.rawConn = conns[1]
	complete := appendFrameHeader([]byte(http2.ClientPreface), http2.FrameSettings, 0, 0, 0)
	complete = append(complete, dataFrames(slices.Repeat([]int{maxFrameSize}, 7)...)...)
	last := dataFrames(1000)
	expect := func(want []byte) {
		t.Helper()
		got := make([]byte, len(want))
		_, err := io.ReadFull(c, got)
		require.NoError(t, err)
		require.True(t, bytes.Equal(want, got), "the frames changed")
	}

	_, err := client.Write(slices.Concat(complete, last[:500]))
	require.NoError(t, err)
	expect(complete)
	require.NotNil(t, c.bulkBuf)

	require.NoError(t, c.SetReadDeadline(time.Now().Add(time.Millisecond)))
	require.ErrorIs(t, c.readMore(), os.ErrDeadlineExceeded)
	assert.Nil(t, c.bulkBuf, "while the client is silent")

	require.NoError(t, c.SetReadDeadline(time.Time{}))
	_, err = client.Write(last[500:])
	require.NoError(t, err)
	expect(last)
}

// recordingConn keeps what is written to it.
type recordingConn struct {
	net.Conn
	written []byte
}

func (c *recordingConn) Write(p []byte) (int, error) {
	c.written = append(c.written, p...)
	return len(p), nil
}

// grpc-go's frames reach the client intact wherever its writes divide them, and only the divided
// frames are copied twice.
func TestWritesThatDivideFrames(t *testing.T) {
	frames := dataFrames(slices.Repeat([]int{maxFrameSize, 0, 1, maxFrameSize, 100}, 20)...)
	for _, size := range []int{4, frameHeaderSize, maxFrameSize + frameHeaderSize + 1, 32 << 10, 256 << 10} {
		conn := new(recordingConn)
		c := newServerConn(conn, &echo{}, nil, Limits{})
		c.connWindow = len(frames)
		for part := range slices.Chunk(frames, size) {
			n, err := c.Write(part)
			if n != len(part) || err != nil {
				t.Fatalf("wrote %d of %d bytes: %v", n, len(part), err)
			}
		}
		assert.True(t, bytes.Equal(frames, conn.written), "writes of %d bytes changed the frames", size)
		assert.LessOrEqual(t, cap(c.partial), 2*maxFrameSize, size)
	}
}

// hookedSocket runs a function before each write.
type hookedSocket struct {
	syscall.RawConn
	beforeWrite func()
}

func (s *hookedSocket) SyscallConn() (syscall.RawConn, error) { return s, nil }

func (s *hookedSocket) Write(write func(uintptr) bool) error {
	s.beforeWrite()
	return s.RawConn.Write(write)
}

// A tail that the socket accepts only in part continues in the output buffer, ahead of any frame
// that was added during the write. The windows account for exactly the frames that were started,
// even if the call expires in the meantime.
func TestWriteTail(t *testing.T) {
	const window = 1 << 20
	tail := make([]byte, window)
	for i := range tail {
		tail[i] = byte(i % 251)
	}
	for _, expires := range []bool{false, true} {
		conns := socketPair(t)
		require.NoError(t, conns[1].SetWriteBuffer(50_000))
		raw, err := conns[1].SyscallConn()
		require.NoError(t, err)
		c := newServerConn(conns[1], &echo{}, nil, Limits{})
		call := &Call{conn: c, response: outgoingMessage{id: 1, tail: tail}}
		c.calls[1] = call
		c.blocked = []*Call{call}
		c.connWindow = window
		c.initialStreamWindow = window
		c.writing = true
		c.rawConn = &hookedSocket{RawConn: raw, beforeWrite: func() {
			if expires {
				c.timeOut(call)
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
		assert.Equal(t, sent, c.sendWindowDebt)
		var want []byte
		for payload := range slices.Chunk(tail[:sent], maxFrameSize) {
			want = append(appendFrameHeader(want, http2.FrameData, 0, 1, len(payload)), payload...)
		}
		if expires {
			want = appendUint32Frame(want, http2.FrameRSTStream, 1, uint32(http2.ErrCodeCancel))
		} else {
			assert.Len(t, call.response.tail, len(tail)-sent)
			assert.Equal(t, -sent, call.response.window)
		}
		assert.True(t, bytes.Equal(want, append(written, c.out...)), "the frames differ; expires=%v", expires)
	}
}

// A write may end anywhere in a frame, even in its header.
func TestPrependUnwritten(t *testing.T) {
	const header, payload, queued = "header", "payload", "queued"
	for written := range len(header + payload) {
		out := prependUnwritten([]byte(queued), []byte(header), []byte(payload), written)
		assert.Equal(t, (header + payload + queued)[written:], string(out))
	}
}

// Writing frames from a tail doesn't allocate their vector, and keeps no reference to the tail.
func TestFrameVectorIsReused(t *testing.T) {
	socket, err := socketPair(t)[0].SyscallConn()
	require.NoError(t, err)
	tail := make([]byte, maxTailFrames*maxFrameSize)
	v := new(frameVector)
	require.Positive(t, v.write(socket, 1, tail))
	assert.Zero(t, v.parts)
	allocations := testing.AllocsPerRun(100, func() { v.write(socket, 1, tail) })
	assert.LessOrEqual(t, allocations, 2.0, "only the closure and its result may be allocated")
}

// largeEcho responds with its request, repeated to fill a large tail.
type largeEcho struct{ echo }

func (*largeEcho) Respond(c *Call, head []byte) (message, tail []byte, err error) {
	tail, err = proto.Marshal(wrapperspb.Bytes(bytes.Repeat(c.Request, 1<<20/len(c.Request))))
	return head, tail, err
}

// Large responses that share a connection arrive intact, within the client's windows.
func TestConcurrentTails(t *testing.T) {
	lis := testutil.Listen(t)
	server := grpc.NewServer(grpc.Creds(Credentials(insecure.NewCredentials(), &largeEcho{}, Limits{})))
	go server.Serve(lis) //nolint:errcheck // ends with the server
	defer server.Stop()
	rawClient := NewClient(lis.Addr().String(), nil)
	defer rawClient.Close() //nolint:errcheck // always nil
	var callers sync.WaitGroup
	for i, conn := range slices.Repeat([]grpc.ClientConnInterface{rawClient, dial(t, lis.Addr().String())}, 4) {
		callers.Go(func() {
			req := wrapperspb.String(fmt.Sprint("call", i))
			encoded, _ := proto.Marshal(req)
			got := new(wrapperspb.BytesValue)
			assert.NoError(t, conn.Invoke(testutil.Context(t), method, req, got))
			assert.True(t, bytes.Equal(bytes.Repeat(encoded, 1<<20/len(encoded)), got.GetValue()), "response %d differs", i)
		})
	}
	callers.Wait()
}

// A frame of grpc-go that exceeds the maximum size closes the connection, wherever the writes
// divide it.
func TestOversizedFrameFromGRPC(t *testing.T) {
	frames := dataFrames(maxFrameSize+1, 100)
	for _, first := range []int{4, frameHeaderSize, len(frames) - 1} {
		c := newServerConn(socketPair(t)[0], &echo{}, nil, Limits{})
		_, _ = c.Write(frames[:first]) // it fails if it includes the header
		_, err := c.Write(frames[first:])
		assert.ErrorContains(t, err, "exceeds the limit", first)
	}
}
