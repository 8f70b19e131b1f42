package external

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/load"
)

// A trial gets the keys of the previous one only if they are what it would load itself. Otherwise they are
// deleted before it writes its own.
func TestKeysAreReusedOrDeleted(t *testing.T) {
	for name, tt := range map[string]struct {
		first, second string
		inDoubt       bool
		wantDeletions int
	}{
		"the same keys":  {first: "op: get", second: "op: put"},
		"more keys":      {first: "keys: 1", second: "keys: 2", wantDeletions: 1},
		"other values":   {first: "value-size: 1", second: "value-size: 2", wantDeletions: 1},
		"inserted keys":  {first: "op: insert", second: "op: insert", wantDeletions: 1},
		"a put in doubt": {first: "op: put", second: "op: put", inDoubt: true, wantDeletions: 2},
	} {
		t.Run(name, func(t *testing.T) {
			store := NewStore("run", nil, nil)
			deletions := 0
			deleteKeys := func(context.Context, load.KeySet) error {
				deletions++
				return nil
			}
			first, err := store.Claim(t.Context(), expand(t, tt.first, "").Variants[0].Spec(), deleteKeys)
			require.NoError(t, err)
			first.IsLoaded = true
			first.written.Add(0)
			if tt.inDoubt {
				first.inDoubt.Add(0)
			}

			second, err := store.Claim(t.Context(), expand(t, tt.second, "").Variants[0].Spec(), deleteKeys)
			require.NoError(t, err)
			assert.Equal(t, tt.wantDeletions, deletions)
			isReused := tt.wantDeletions == 0
			assert.Equal(t, isReused, second.IsLoaded)
			assert.Equal(t, isReused, second.Prefix == first.Prefix)
		})
	}
}
