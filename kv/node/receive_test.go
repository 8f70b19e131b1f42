package node

import (
	"bufio"
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/h2"
	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Large writes take turns, whatever the call, and others don't wait for them longer than it takes to
// receive them.
func TestLargeWritesAreLimited(t *testing.T) {
	large := make([]byte, minLargeRequestSize)
	for name, test := range map[string]struct {
		call  func(context.Context, kvv1.KVClient, []byte) error
		value []byte
		waits bool
	}{
		"small put": {putValue, []byte("v"), false},
		"large put": {putValue, large, true},
		"large swap": {func(ctx context.Context, c kvv1.KVClient, value []byte) error {
			_, err := c.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{Key: []byte("k"), Value: value})
			return err
		}, large, true},
		"large batch": {func(ctx context.Context, c kvv1.KVClient, value []byte) error {
			_, err := c.Batch(ctx, &kvv1.BatchRequest{Operations: []*kvv1.Operation{{Kind: opPut, Key: []byte("k"), Value: value}}})
			return err
		}, large, true},
	} {
		t.Run(name, func(t *testing.T) {
			s, f := newTestService(t)
			f.hold = true
			t.Cleanup(f.releaseHeld)
			client := dialService(t, s)
			go test.call(t.Context(), client, test.value) //nolint:errcheck // it ends with the test
			testutil.Eventually(t, "the first is under way", func() bool { return f.submitted() == 1 })
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			second := make(chan error, 1)
			go func() { second <- putValue(ctx, client, make([]byte, 2*h2.MaxRequestSize)) }() // without the loop
			if !test.waits {
				testutil.Eventually(t, "the second is under way", func() bool { return f.submitted() == 2 })
				return
			}
			assert.Equal(t, codes.DeadlineExceeded, status.Code(<-second))
			assert.Equal(t, 1, f.submitted())
			f.releaseHeld()
			assert.NoError(t, putValue(t.Context(), client, large), "the next turn")
		})
	}
}

// All large writes under way fit into an eighth of the memory, and one always has a turn. Writes of 1 MiB go
// on side by side, unless there is little memory.
func TestRequestLimiterSlots(t *testing.T) {
	for settings, turns := range map[string]int{
		"memory-limit=1GiB": 2, "memory-limit=1GiB max-request-size=1MiB": 128, "memory-limit=96MiB": 1,
	} {
		c, err := parseConfig(settings)
		require.NoError(t, err)
		assert.Equal(t, turns, cap(newRequestLimiter(c).slots), settings)
		assert.Equal(t, strings.Contains(settings, "1GiB"), newRequestLimiter(c).largeSize > 2*minLargeRequestSize, settings)
	}
}

func putValue(ctx context.Context, c kvv1.KVClient, value []byte) error {
	_, err := c.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: value})
	return err
}

// Over HTTP, a client that stops to send or to read is cut off, and its turn is free again.
func TestHTTPTransferTimeout(t *testing.T) {
	for name, test := range map[string]struct {
		sent  string
		after time.Duration
	}{
		"sends a part": {"part", transferTimeout(minLargeRequestSize)},
		"reads a part": {strings.Repeat("v", minLargeRequestSize), time.Hour + transferTimeout(minLargeRequestSize)},
		"has no body":  {"", time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				writes := requestLimiter{slots: make(chan struct{}, 1), largeSize: minLargeRequestSize}
				ended := make(chan error, 1)
				handler := writes.wrapHandler(minLargeRequestSize, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					time.Sleep(time.Hour)
					assert.NoError(t, r.Context().Err(), "the request ended while it was under way")
					_, err := io.Copy(w, r.Body)
					ended <- err
				}))
				client, server := net.Pipe()
				l := &singleConnListener{conn: server, closed: make(chan struct{})}
				s := &http.Server{Handler: handler}
				go s.Serve(l)        //nolint:errcheck // ends with the test
				defer s.Close()      //nolint:errcheck // the test is over
				defer client.Close() //nolint:errcheck // the test is over
				start := time.Now()
				head := "PUT / HTTP/1.1\r\nHost: x\r\nContent-Length: 1048576\r\n\r\n"
				if test.sent == "" {
					head = "GET / HTTP/1.1\r\nHost: x\r\n\r\n"
				}
				_, err := io.WriteString(client, head+test.sent)
				require.NoError(t, err)
				if len(test.sent) == minLargeRequestSize {
					time.Sleep(time.Hour + time.Second)
					assert.Empty(t, writes.slots, "turns of answers")
					assert.Error(t, <-ended)
				} else {
					response, err := http.ReadResponse(bufio.NewReader(client), nil)
					require.NoError(t, err)
					assert.NoError(t, response.Body.Close())
				}
				assert.Equal(t, test.after, time.Since(start))
				writes.slots <- struct{}{}
				time.Sleep(time.Second) // net/http waits before it closes the connection
			})
		})
	}
}

// singleConnListener is a listener with one connection.
type singleConnListener struct {
	conn   net.Conn
	closed chan struct{}
}

func (l *singleConnListener) Accept() (net.Conn, error) {
	if conn := l.conn; conn != nil {
		l.conn = nil
		return conn, nil
	}
	<-l.closed
	return nil, net.ErrClosed
}

func (l *singleConnListener) Close() error   { close(l.closed); return nil }
func (l *singleConnListener) Addr() net.Addr { return &net.TCPAddr{} }

// Answers in JSON are encoded piece by piece, so slow clients have no copies of large values.
func TestJSONDoesNotCopyLargeValues(t *testing.T) {
	large, other := bytes.Repeat([]byte("v"), 8<<20), bytes.Repeat([]byte("w"), maxCopiedValueSize+2)
	results := []*kvv1.Result{{Id: 1, Value: large}, {Id: 2, Value: []byte("small")}, {Id: 3, Value: other}, {Id: 4}}
	for _, response := range []proto.Message{
		&kvv1.GetResponse{Found: true, Value: large},
		&kvv1.CompareAndSwapResponse{Found: true, Value: large},
		&kvv1.BatchResponse{Revision: 1, Results: results},
		&kvv1.ScanResponse{Items: []*kvv1.KeyValue{{Key: []byte("a"), Value: large}, {Key: []byte("b"), Value: other}}, NextPageToken: []byte("t")},
	} {
		want, got := proto.Clone(response), response.ProtoReflect().New().Interface()
		w := &httptest.ResponseRecorder{Body: bytes.NewBuffer(make([]byte, 0, 16<<20))}
		taken := bytesAllocated(func() { writeResponse(w, nil, response, nil) })
		assert.Less(t, taken, uint64(2<<20), "%T", response)
		require.NoError(t, protojson.Unmarshal(w.Body.Bytes(), got), "%T", response)
		assert.True(t, proto.Equal(want, got), "%T", response)
	}
}
