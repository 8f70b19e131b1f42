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
		var got []string
		frames := frameScanner{skip: len(http2.ClientPreface)}
		var messages messageScanner
		for read := range slices.Chunk(wire.Bytes(), size) {
			frames.scan(read, func(part framePart) {
				messages.scan(part.data,
					func(prefix messagePrefix) { got = append(got, fmt.Sprint(prefix)) },
					func() { got = append(got, "end") })
				if part.endsStream {
					got = append(got, fmt.Sprintf("stream %d ends", part.streamID))
				}
			})
		}
		assert.Equal(t, want, got, "reads of %d bytes", size)
	}
}
