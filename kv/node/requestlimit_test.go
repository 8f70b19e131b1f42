package node

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/h2"
	"raftlab/internal/testutil"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A large write holds its slot until it completes, whichever method it uses. A small write holds it
// only while it is being received.
func TestLargeWritesAreLimited(t *testing.T) {
	large := make([]byte, minLargeRequestSize)
	for name, test := range map[string]struct {
		call  func(context.Context, kvv1.KVClient, []byte) error
		value []byte
		waits bool
	}{
		"small put": {call: putValue, value: []byte("v")},
		"large put": {call: putValue, value: large, waits: true},
		"large swap": {
			call: func(ctx context.Context, c kvv1.KVClient, value []byte) error {
				_, err := c.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{Key: []byte("k"), Value: value})
				return err
			},
			value: large,
			waits: true,
		},
		"large batch": {
			call: func(ctx context.Context, c kvv1.KVClient, value []byte) error {
				_, err := c.Batch(ctx,
					&kvv1.BatchRequest{Operations: []*kvv1.Operation{{Kind: opPut, Key: []byte("k"), Value: value}}})
				return err
			},
			value: large,
			waits: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			s, f := newTestService(t)
			f.hold = true
			t.Cleanup(f.releaseHeld)
			client := dialService(t, s)
			go test.call(t.Context(), client, test.value) //nolint:errcheck // it ends with the test
			testutil.Eventually(t, "the first write is in flight", func() bool { return f.submitted() == 1 })
			ctx := t.Context()
			if test.waits {
				ctx = testutil.ContextWithTimeout(t, time.Second)
			}
			second := make(chan error, 1)
			go func() { second <- putValue(ctx, client, make([]byte, 2*h2.MaxRequestSize)) }() // too large for the fast path
			if !test.waits {
				testutil.Eventually(t, "the second write is in flight", func() bool { return f.submitted() == 2 })
				return
			}
			assert.Equal(t, codes.DeadlineExceeded, status.Code(<-second))
			assert.Equal(t, 1, f.submitted())
			f.releaseHeld()
			assert.NoError(t, putValue(t.Context(), client, large), "after the slot was released")
		})
	}
}

// All large writes in flight fit into one eighth of the memory limit, but there is always at least
// one slot. Writes of 1 MiB count as large only if there is little memory.
func TestRequestLimiterSlots(t *testing.T) {
	for settings, slots := range map[string]int{
		"memory-limit=1GiB": 2, "memory-limit=1GiB max-request-size=1MiB": 128, "memory-limit=96MiB": 1,
	} {
		c, err := parseConfig(settings)
		require.NoError(t, err)
		assert.Equal(t, slots, cap(newRequestLimiter(c).slots), settings)
		assert.Equal(t, strings.Contains(settings, "1GiB"), newRequestLimiter(c).largeSize > 2*minLargeRequestSize, settings)
	}
}

func putValue(ctx context.Context, c kvv1.KVClient, value []byte) error {
	_, err := c.Put(ctx, &kvv1.PutRequest{Key: []byte("k"), Value: value})
	return err
}

// An HTTP client that stops sending or reading is disconnected, and its slot is released.
func TestHTTPTransferTimeout(t *testing.T) {
	for name, test := range map[string]struct {
		sent  string
		after time.Duration
	}{
		"stops sending": {"part", transferTimeout(minLargeRequestSize)},
		"stops reading": {strings.Repeat("v", minLargeRequestSize), time.Hour + transferTimeout(minLargeRequestSize)},
		"has no body":   {"", time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				writes := requestLimiter{slots: make(chan struct{}, 1), largeSize: minLargeRequestSize}
				ended := make(chan error, 1)
				handler := writes.wrapHandler(minLargeRequestSize, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					time.Sleep(time.Hour)
					assert.NoError(t, r.Context().Err(), "the request ended while it was in flight")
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
					assert.Empty(t, writes.slots, "slots held during the response")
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

// singleConnListener is a listener that accepts one connection.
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
