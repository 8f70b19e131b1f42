package load

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestKeySet(t *testing.T) {
	var s KeySet
	assert.Zero(t, s.End())
	s.Add(7)
	s.Add(7)
	assert.Equal(t, 8, s.End())
	s.Add(0)
	s.Add(16)
	assert.Equal(t, 3, s.Len())
	assert.Equal(t, 17, s.End())
	for index := range 100 {
		assert.Equal(t, index == 0 || index == 7 || index == 16, s.Has(index), index)
	}
}

func TestKeyIndex(t *testing.T) {
	for _, cfg := range []Config{{KeyPrefix: "a1-", KeySize: 8}, {KeyPrefix: "a1-", KeyOrder: Hashed}, {}} {
		assert.Equal(t, 12345, cfg.KeyIndex(cfg.AppendKey(nil, 12345)))
	}
}
