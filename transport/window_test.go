package transport

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
)

func TestHTTP2ScannerIgnoresHowBytesArrive(t *testing.T) {
	stream := bytes.NewBufferString(http2.ClientPreface)
	framer := http2.NewFramer(stream, nil)
	require.NoError(t, framer.WriteSettingsAck())
	require.NoError(t, framer.WriteWindowUpdate(0, 70_000))
	require.NoError(t, framer.WriteData(1, false, make([]byte, 100)))
	require.NoError(t, framer.WriteWindowUpdate(1, 500)) // of a stream
	require.NoError(t, framer.WritePing(false, [8]byte{}))
	require.NoError(t, framer.WriteData(3, true, nil))
	require.NoError(t, framer.WriteData(1, true, make([]byte, 3)))
	require.NoError(t, framer.WriteWindowUpdate(0, 7))

	for size := 1; size <= stream.Len(); size++ {
		s := http2Scanner{skip: len(http2.ClientPreface)}
		var total [2]int64
		for part := range slices.Chunk(stream.Bytes(), size) {
			data, granted := s.scan(part)
			total[0] += data
			total[1] += granted
		}
		assert.Equal(t, [2]int64{103, 70_007}, total, "parts of %d bytes", size)
	}
}
