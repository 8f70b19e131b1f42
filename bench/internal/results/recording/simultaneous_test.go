package recording

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestSimultaneousMessagesAreApartOnlyInTheFile(t *testing.T) {
	m := Message{From: 1, To: 2, Sent: time.Microsecond, Received: 2 * time.Microsecond}
	want := &Recording{End: time.Second, Nodes: []uint64{1, 2}, Messages: []Message{m, m}}
	var data bytes.Buffer
	require.NoError(t, want.Write(&data))
	got, err := Read(bytes.NewReader(data.Bytes()))
	require.NoError(t, err)
	assert.Equal(t, want.Messages, got.Messages)

	decompressed, err := gzip.NewReader(&data)
	require.NoError(t, err)
	var file traceFile
	require.NoError(t, json.NewDecoder(decompressed).Decode(&file))
	var timestamps []microseconds
	for _, e := range file.Events {
		if e.Flow != "" {
			timestamps = append(timestamps, e.Timestamp)
		}
	}
	assert.Equal(t, []microseconds{1, 2, 1.001, 2.001}, timestamps)
}
