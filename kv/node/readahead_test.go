package node

import (
	"bytes"
	"crypto/rand"
	"io"
	"testing"
	"testing/iotest"

	"github.com/stretchr/testify/require"
)

func TestCopyWithReadAhead(t *testing.T) {
	data := make([]byte, 10*readAheadSize+1)
	_, _ = rand.Read(data) // never fails

	var copied bytes.Buffer
	require.NoError(t, copyWithReadAhead(&copied, iotest.HalfReader(bytes.NewReader(data))))
	require.True(t, bytes.Equal(data, copied.Bytes()), "the copy differs")

	failing := io.MultiReader(bytes.NewReader(data), iotest.ErrReader(io.ErrUnexpectedEOF))
	require.ErrorIs(t, copyWithReadAhead(io.Discard, failing), io.ErrUnexpectedEOF)

	// A failed write ends the copy although the source never ends.
	reader, writer := io.Pipe()
	require.NoError(t, reader.Close())
	require.ErrorIs(t, copyWithReadAhead(writer, rand.Reader), io.ErrClosedPipe)
}
