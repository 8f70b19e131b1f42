package kv

import (
	"bytes"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// EncodeInPlace yields the bytes of AppendCommand without moving the value, and leaves a buffer
// alone that has too little room on either side.
func TestEncodeInPlace(t *testing.T) {
	value := bytes.Repeat([]byte("value"), 100)
	for _, c := range []Command{
		{Kind: KindPut, Key: []byte("key")},
		{Kind: KindPut, Key: []byte("k"), SessionID: math.MaxUint64, SessionSequence: math.MaxUint64, SessionAcknowledged: 1},
		{Kind: KindCompareAndSwap, Key: make([]byte, 200), Expect: []byte("old")},
	} {
		c.Value = value
		want := AppendCommand(make([]byte, HeaderSize), &c)
		before := bytes.Index(want, value)
		after := len(want) - before - len(value)
		for _, room := range [][2]int{{before, after}, {before + 7, after + 7}, {before - 1, after}, {before, after - 1}} {
			if room[1] < 0 {
				continue
			}
			buf := make([]byte, room[0]+len(value)+room[1])
			c.Value = buf[room[0]:][:len(value)]
			copy(c.Value, value)
			original := bytes.Clone(buf)
			require.Nil(t, EncodeInPlace(buf, room[0]-1, &c), "the value is elsewhere")

			got := EncodeInPlace(buf, room[0], &c)
			if room[0] < before || room[1] < after {
				assert.Nil(t, got)
				assert.Equal(t, original, buf)
				continue
			}
			require.Equal(t, want, got)
			assert.Same(t, &c.Value[0], &got[before])
		}
	}
}
