package printable

import (
	"encoding/json"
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
