package printable

import (
	"encoding/json"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const hostile = "µ\x1b[0m\u009b\x7f\u202e\tb\nc"

func TestLineAndText(t *testing.T) {
	assert.Equal(t, "µ?[0m??? b c?", Line(hostile+"\xff"))
	assert.Equal(t, "µ?[0m??? b\nc", Text(hostile))
}

func TestJSONKeepsTheValue(t *testing.T) {
	data, err := json.Marshal(hostile)
	require.NoError(t, err)
	escaped := JSON(string(data))
	assert.Equal(t, Line(escaped), escaped)
	var decoded string
	require.NoError(t, json.Unmarshal([]byte(escaped), &decoded))
	assert.Equal(t, hostile, decoded)
}

func TestWriter(t *testing.T) {
	const text = "a\tµs\x1b[2J\u009b\u202e\r\x9b\n"
	var whole, byByte strings.Builder
	n, err := io.WriteString(NewWriter(&whole), text)
	require.NoError(t, err)
	assert.Equal(t, len(text), n)
	assert.Equal(t, "a\tµs?[2J?? \ufffd\n", whole.String())

	w := NewWriter(&byByte)
	for _, b := range []byte(text) {
		_, err := w.Write([]byte{b})
		require.NoError(t, err)
	}
	assert.Equal(t, whole.String(), byByte.String())

	assert.Same(t, os.Stdout, File(NewWriter(os.Stdout)))
	assert.Nil(t, File(w))
}
