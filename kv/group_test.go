package kv

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A few remaining keys do not pin the memory of many deleted ones, and compaction does not affect
// views.
func TestSparseGroupsAreCompacted(t *testing.T) {
	const keys = 20_000
	key := func(i int) string { return fmt.Sprintf("key-%d", i) }
	for _, c := range []struct {
		name  string
		write func(i int) Command
	}{
		{"deleted", func(i int) Command { return Command{Kind: KindDelete, Key: []byte(key(i))} }},
		{"resized", func(i int) Command { return put(key(i), strings.Repeat("x", 3000)) }},
	} {
		s := NewStore()
		for i := range keys {
			apply(t, s, put(key(i), strings.Repeat("v", i%300)))
		}
		view := s.View()
		want := view.Hash()
		for _, i := range rand.New(rand.NewPCG(1, 2)).Perm(keys) {
			if i%50 != 0 {
				apply(t, s, c.write(i))
			}
		}
		const maxGroups = 2 * keys / 50 / (groupRecords / 2)
		assert.LessOrEqual(t, len(s.usage.live), maxGroups, "%s: groups for %d records", c.name, keys/50)
		for i := 0; i < keys; i += 50 {
			item, _, found := s.Get([]byte(key(i)))
			require.True(t, found, "%v", c.name)
			require.Len(t, item.Value, i%300, "%v", c.name)
			require.EqualValues(t, 1, item.Version, "%v", c.name)
			require.EqualValues(t, uint64(i+2), item.ModRevision, "%v", c.name)
		}
		assert.True(t, view.Hash() == want, "%s: the view changed", c.name)
	}
}
