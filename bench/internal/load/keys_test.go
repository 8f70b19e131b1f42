package load

import (
	"bytes"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/kv/setting"
)

func TestKeySizeAndOrder(t *testing.T) {
	for _, tt := range []struct {
		size  setting.Size
		order string
	}{{size: 8, order: Ordered}, {size: 100, order: Ordered}, {size: 16, order: Hashed}, {size: 23, order: Hashed}} {
		c := Config{Clients: 1, Keys: 500, KeySize: tt.size, KeyOrder: tt.order, KeyDistribution: Sequential}
		work := newWorkloads(&c)[0]
		var keys [][]byte
		for index := range c.Keys {
			key := c.AppendKey(nil, index)
			require.Len(t, key, int(tt.size))
			require.Equal(t, key, work.next().Key, "the load and the read-back must agree")
			require.Equal(t, index, indexOfKey(key))
			require.Negative(t, bytes.Compare(key, c.endOfKeys()))
			keys = append(keys, key)
		}
		assert.Equal(t, tt.order == Ordered, slices.IsSortedFunc(keys, bytes.Compare), "%+v", tt)
	}
}
