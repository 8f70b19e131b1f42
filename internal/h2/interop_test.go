package h2

import (
	"bytes"
	"encoding/hex"
	"io"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// The inline server handles all small calls of the common gRPC implementations. Each file holds the
// frames that one client sent: sequential calls, four concurrent ones, some with a deadline or
// metadata, and a canceled one.
func TestOtherClients(t *testing.T) {
	files, err := filepath.Glob("testdata/clients/*.hex")
	require.NoError(t, err)
	require.NotEmpty(t, files)
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			recorded, err := hex.DecodeString(strings.Join(strings.Fields(string(text)), ""))
			require.NoError(t, err)
			synctest.Test(t, func(t *testing.T) { replay(t, recorded) })
		})
	}
}

func replay(t *testing.T, recorded []byte) {
	t.Helper()
	client, server := net.Pipe()
	e := &echo{}
	c := newServerConn(server, e, []string{"/raftlab.kv.v1.KV/Put"}, Limits{})
	var passed, responses bytes.Buffer
	go io.Copy(&passed, c)         //nolint:errcheck // ends with the connection
	go io.Copy(&responses, client) //nolint:errcheck // ends with the connection
	handshake(t, client)
	calls := int64(0)
	canceled := map[uint32]bool{}
	for f, rest, _ := nextFrame(recorded); f != nil; f, rest, _ = nextFrame(rest) {
		if f.kind() == http2.FrameRSTStream {
			canceled[f.streamID()] = true
		} else if f.kind() == http2.FrameData && f.has(http2.FlagDataEndStream) && !canceled[f.streamID()] {
			calls++
		}
		_, err := client.Write(f)
		require.NoError(t, err)
		synctest.Wait()
	}
	require.NoError(t, client.Close())
	synctest.Wait()

	assert.Positive(t, calls)
	assert.Equal(t, calls, e.inlineCalls.Load(), "inline calls")
	for f, rest, _ := nextFrame(passed.Bytes()[len(http2.ClientPreface):]); f != nil; f, rest, _ = nextFrame(rest) {
		assert.NotEqual(t, http2.FrameHeaders, f.kind(), "a call for grpc-go")
	}
	responded := int64(0)
	framer := http2.NewFramer(io.Discard, &responses)
	framer.ReadMetaHeaders = hpack.NewDecoder(maxTableSize, nil)
	for f, err := framer.ReadFrame(); err == nil; f, err = framer.ReadFrame() {
		if h, ok := f.(*http2.MetaHeadersFrame); ok && h.StreamEnded() {
			assert.Equal(t, []hpack.HeaderField{{Name: "grpc-status", Value: "0"}}, h.Fields)
			responded++
		}
	}
	assert.Equal(t, calls, responded)
}

// A client that sends its messages in parts gets enough flow-control window to finish them. If the
// calls are delegated to grpc-go, the window is not returned twice.
func TestWindowForPartialMessages(t *testing.T) {
	address, _ := serve(t, &echo{})
	p := connect(t, address)
	require.NoError(t, p.SetReadDeadline(time.Now().Add(time.Minute)))
	const calls, part = 30, 2000
	open := func(id uint32, fields ...string) {
		headers := http2.HeadersFrameParam{StreamID: id, EndHeaders: true, BlockFragment: p.header(fields...)}
		require.NoError(t, p.WriteHeaders(headers))
	}
	message := append([]byte{0, 0, 0, 2 * part >> 8, 2 * part & 0xff}, make([]byte, 2*part)...)
	for i := range uint32(calls) {
		open(2*i + 1)
		require.NoError(t, p.WriteData(2*i+1, false, message[:part]))
	}
	given := int(p.next(http2.FrameWindowUpdate).(*http2.WindowUpdateFrame).Increment)
	open(2*calls+1, "grpc-encoding", "gzip") // is delegated, and the incomplete calls with it
	for i := range uint32(calls) {
		require.NoError(t, p.WriteData(2*i+1, true, message[part:]))
	}
	require.NoError(t, p.WriteData(2*calls+1, true, nil))
	for i := range uint32(calls) {
		require.NoError(t, p.call(2*(calls+i)+3, part))
	}
	for ended := 0; ended < 2*calls+1; {
		f, err := p.ReadFrame()
		require.NoError(t, err)
		switch f := f.(type) {
		case *http2.WindowUpdateFrame:
			if f.StreamID == 0 {
				given += int(f.Increment)
			}
		case *http2.HeadersFrame:
			if f.StreamEnded() {
				ended++
			}
		}
	}
	assert.LessOrEqual(t, given, calls*(len(message)+part+messageHeaderSize), "bytes")
}
