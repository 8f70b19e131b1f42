package kv

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// A modeled is a store or a view together with the model that it must match.
type modeled[T any] struct {
	subject T
	model   *model
}

// randomCommand returns a write or a batch. Half of the batches are rolled back.
func randomCommand(rng *rand.Rand, keys, deletePercent int) Command {
	sizes := []int{0, 8, 8, 8, 8, 300, maxOverwriteSize, maxOverwriteSize + 1, maxGroupedSize}
	steps := make([]Command, 1+rng.IntN(2)*rng.IntN(40))
	for i := range steps {
		steps[i] = Command{Kind: KindDelete, Key: benchKey(rng.IntN(keys))}
		if rng.IntN(100) >= deletePercent {
			steps[i].Kind = KindPut
			steps[i].Value = bytes.Repeat([]byte{byte(rng.Uint32())}, sizes[rng.IntN(len(sizes))])
		}
	}
	if len(steps) == 1 {
		return steps[0]
	}
	if rng.IntN(2) == 0 {
		steps = append(steps, Command{Kind: KindCompareAndSwap, Key: []byte("absent"), Expect: []byte("x")})
	}
	return batch(steps...)
}

func equalItems(a, b Item) bool {
	sameRevisions := a.Version == b.Version && a.CreateRevision == b.CreateRevision && a.ModRevision == b.ModRevision
	return sameRevisions && bytes.Equal(a.Key, b.Key) && bytes.Equal(a.Value, b.Value)
}

// Two stores that restore each other's views and snapshots keep matching their models, and no view
// ever changes. Unlike in TestStoreMatchesModel, there are enough keys and writes for nodes to
// split and merge, and for groups to fill up and be compacted.
func TestStoresThatShareRecordsMatchModel(t *testing.T) {
	const keys = 300
	rng := rand.New(rand.NewPCG(1, 2))
	var stores [2]modeled[*Store]
	for i := range stores {
		stores[i] = modeled[*Store]{subject: NewStore(), model: &model{items: map[string]Item{}, revision: 1}}
	}
	var views []modeled[*View]

	for step := range 1200 {
		s := &stores[rng.IntN(len(stores))]
		switch action := rng.IntN(40); {
		case action < 2 || len(views) == 0:
			views = append(views, modeled[*View]{subject: s.subject.View(), model: s.model.clone()})
		case action == 2:
			from := views[len(views)-1-rng.IntN(min(len(views), 4))]
			if rng.IntN(2) == 0 {
				decoded, err := decodeSnapshot(encodeSnapshot(t, from.subject), 1+rng.IntN(100_000))
				require.NoError(t, err)
				from.subject = decoded
				views = append(views, from)
			}
			s.subject.Restore(from.subject)
			s.model = from.model.clone()
		default:
			deletePercent := []int{10, 50, 95}[step/150%3]
			commands := []Command{randomCommand(rng, keys, deletePercent), randomCommand(rng, keys, deletePercent)}
			s.model.index++
			s.model.term = 1
			for i, got := range apply(t, s.subject, commands...) {
				require.Equal(t, s.model.apply(s.model.index, &commands[i]).Revision, got.Revision)
			}
		}
		if step%10 != 0 {
			continue
		}

		// Reading through Get takes no view, which would prevent overwriting in place.
		requireExactUsage(t, s.subject)
		checkNode(t, s.subject.tree.root, true)
		require.Equal(t, len(s.model.items), s.subject.index.size())
		for key, want := range s.model.items {
			if got, _, _ := s.subject.Get([]byte(key)); !equalItems(want, got) {
				t.Fatalf("step %d: key %s is %+v, want %+v", step, key, got, want)
			}
		}
	}

	for i, v := range views {
		want := v.model.scan(nil, nil)
		require.True(t, slices.EqualFunc(want, scanItems(v.subject, nil, nil), equalItems), "view %d", i)
	}
}
