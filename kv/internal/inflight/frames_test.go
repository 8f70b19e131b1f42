package inflight

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
)

// The scanners find the same messages and ends of streams however the bytes are split into reads,
// and however the messages are split into frames.
func TestScanners(t *testing.T) {
	wire := bytes.NewBufferString(http2.ClientPreface)
	f := http2.NewFramer(wire, nil)
	require.NoError(t, f.WriteSettingsAck()) // its flag has the value of END_STREAM
	require.NoError(t, f.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("h"), PadLength: 2}))
	require.NoError(t, f.WriteDataPadded(1, false, []byte{0, 0, 0}, make([]byte, 7)))
	require.NoError(t, f.WriteData(1, false, []byte{0, 3, 'a', 'b', 'c', 0, 0, 0, 0, 0, 1, 0, 0, 0, 2, 'd'}))
	require.NoError(t, f.WriteDataPadded(1, false, []byte{'e'}, []byte{}))
	require.NoError(t, f.WriteData(1, true, nil))
	require.NoError(t, f.WriteHeaders(http2.HeadersFrameParam{StreamID: 3, BlockFragment: []byte("hh"), EndStream: true}))
	want := []string{"{3 false}", "end", "{0 false}", "end", "{2 true}", "end", "stream 1 ends", "stream 3 ends"}

	for size := 1; size <= wire.Len(); size++ {
		assert.Equal(t, want, scanEvents(wire.Bytes(), size), "reads of %d bytes", size)
	}
}

// scanEvents returns what the scanners find in a client's bytes if each read has the given size.
func scanEvents(wire []byte, readSize int) (events []string) {
	frames := frameScanner{skip: len(http2.ClientPreface)}
	var messages messageScanner
	for read := range slices.Chunk(wire, readSize) {
		frames.scan(read, func(part framePart) {
			messages.scan(part.data,
				func(prefix messagePrefix) { events = append(events, fmt.Sprint(prefix)) },
				func() { events = append(events, "end") })
			if part.endsStream {
				events = append(events, fmt.Sprintf("stream %d ends", part.streamID))
			}
		})
	}
	return events
}

// The scanners see a client's bytes before grpc-go has validated them. Whatever those are, they
// neither panic nor hang, and find the same events however the bytes are split into reads.
func FuzzScanners(f *testing.F) {
	var seed bytes.Buffer
	framer := http2.NewFramer(&seed, nil)
	require.NoError(f, framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: []byte("h")}))
	require.NoError(f, framer.WriteDataPadded(1, true, []byte{0, 0, 0, 0, 1, 'a'}, make([]byte, 3)))
	f.Add(seed.Bytes())
	f.Fuzz(func(t *testing.T, frames []byte) {
		wire := append([]byte(http2.ClientPreface), frames...)
		assert.Equal(t, scanEvents(wire, len(wire)), scanEvents(wire, 1))
	})
}
