package kv

import (
	"bytes"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// A model is the simplest possible correct store. Each command works on a copy of the map, which
// replaces the original if the command succeeds.
type model struct {
	items    map[string]Item
	revision uint64
	index    uint64
	term     uint64
}

func (m *model) apply(index uint64, c *Command) Result {
	work := maps.Clone(m.items)
	result := Result{Succeeded: true}
	changed := false
	steps := c.Steps
	if c.Kind != KindBatch {
		steps = []Command{*c}
	}
	for i := range steps {
		s := &steps[i]
		r := Result{Succeeded: true}
		old, found := work[string(s.Key)]
		recordRead := func() {
			r.Found = found
			r.Value = old.Value
			r.Version = old.Version
			r.CreateRevision = old.CreateRevision
			r.ModRevision = old.ModRevision
		}
		matches := found && string(old.Value) == string(s.Expect)
		if s.ExpectAbsent {
			matches = !found
		}
		switch {
		case s.Kind == KindGet:
			recordRead()
		case s.Kind == KindDelete:
			r.Found = found
			delete(work, string(s.Key))
			changed = changed || found
		case s.Kind == KindCompareAndSwap && !matches:
			recordRead()
			r.Succeeded = false
		default:
			next := Item{
				Key:            s.Key,
				Value:          s.Value,
				Version:        old.Version + 1,
				CreateRevision: old.CreateRevision,
				ModRevision:    m.revision + 1,
			}
			if !found {
				next.CreateRevision = m.revision + 1
			}
			work[string(s.Key)] = next
			r.Version = next.Version
			r.CreateRevision = next.CreateRevision
			r.ModRevision = next.ModRevision
			changed = true
		}
		result.Steps = append(result.Steps, r)
		if !r.Succeeded {
			result.Succeeded = false
			changed = false
			for j := range result.Steps[:i] {
				if undone := &result.Steps[j]; steps[j].Kind != KindGet {
					*undone = Result{Found: undone.Found}
				}
			}
			break
		}
	}
	if changed {
		m.items = work
		m.revision++
	}
	for i := range result.Steps {
		result.Steps[i].Revision = m.revision
		result.Steps[i].Index = index
	}
	result.Revision = m.revision
	result.Index = index
	if c.Kind != KindBatch {
		return result.Steps[0]
	}
	return result
}

func (m *model) clone() *model {
	c := *m
	c.items = maps.Clone(m.items)
	return &c
}

// scan returns the items in [start, end) in key order. A nil end means no upper bound.
func (m *model) scan(start, end []byte) []Item {
	var items []Item
	for _, k := range slices.Sorted(maps.Keys(m.items)) {
		if k >= string(start) && (end == nil || k < string(end)) {
			items = append(items, m.items[k])
		}
	}
	return items
}

func scanItems(v *View, start, end []byte) []Item {
	var items []Item
	v.Scan(start, end, func(item Item) bool { items = append(items, item); return true })
	return items
}

// equateContent treats nil and empty slices as equal. It compares byte slices as a whole, because
// comparing them element by element would dominate the running time.
var equateContent = cmp.Options{
	cmp.Comparer(bytes.Equal),
	cmp.FilterPath(func(p cmp.Path) bool { return p.Last().Type() != reflect.TypeFor[[]byte]() }, cmpopts.EquateEmpty()),
}

// requireEqual fails the test unless the view has the same content as the model.
func (m *model) requireEqual(t interface{ Fatalf(string, ...any) }, v *View, name string) {
	want := State{Revision: m.revision, Index: m.index, Term: m.term, Keys: uint64(len(m.items))}
	if v.State() != want || v.tree.size() != len(m.items) {
		t.Fatalf("%s: state %+v with %d keys, want %+v", name, v.State(), v.tree.size(), want)
	}
	if diff := cmp.Diff(m.scan(nil, nil), scanItems(v, nil, nil), equateContent); diff != "" {
		t.Fatalf("%s:\n%s", name, diff)
	}
}

// The generators draw from few keys and values so that commands interact. The value sizes lie on
// both sides of maxOverwriteSize.
var (
	keyGen = rapid.Custom(func(t *rapid.T) []byte {
		return fmt.Appendf(nil, "k%d", rapid.IntRange(0, 30).Draw(t, "key"))
	})
	valueGen = rapid.Custom(func(t *rapid.T) []byte {
		size := rapid.SampledFrom([]int{0, 250, 250, maxOverwriteSize, maxOverwriteSize + 1}).Draw(t, "size")
		return bytes.Repeat([]byte{byte(rapid.IntRange(0, 2).Draw(t, "value"))}, size)
	})
	stepGen = rapid.Custom(func(t *rapid.T) Command {
		c := Command{
			Kind: rapid.SampledFrom([]Kind{KindPut, KindPut, KindDelete, KindCompareAndSwap, KindGet}).Draw(t, "kind"),
			Key:  keyGen.Draw(t, "key"),
		}
		switch c.Kind {
		case KindPut:
			c.Value = valueGen.Draw(t, "value")
		case KindCompareAndSwap:
			c.Value = valueGen.Draw(t, "value")
			c.Expect = valueGen.Draw(t, "expect")
			c.ExpectAbsent = rapid.Bool().Draw(t, "absent")
		case KindDelete, KindGet, KindBatch, KindOpenSession, KindRenewSession, KindCloseSession:
		}
		return c
	})
	commandGen = rapid.Custom(func(t *rapid.T) Command {
		c := stepGen.Draw(t, "command")
		if c.Kind == KindGet {
			c = Command{Kind: KindBatch, Steps: rapid.SliceOfN(stepGen, 0, 6).Draw(t, "steps")}
		}
		return c
	})
)

// The store behaves like the model. The test applies entries with varying numbers of commands,
// takes views that later writes must not change, and restores snapshots into other stores.
func TestStoreMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		// A short mask causes hash collisions.
		hasher := newHasher()
		hasher.mask = rapid.SampledFrom([]uint64{math.MaxUint64, 7, 0}).Draw(t, "hash mask")
		store := newStore(hasher)
		m := &model{items: map[string]Item{}, revision: 1}
		type savedView struct {
			view  *View
			model *model
		}
		var views []savedView
		// Results must not change after later writes.
		var gotResults, wantResults [][]Result
		var gotItems, wantItems []Item
		t.Repeat(map[string]func(*rapid.T){
			"apply": func(t *rapid.T) {
				m.index++
				m.term += rapid.Uint64Range(0, 1).Draw(t, "terms")
				commands := rapid.SliceOfN(commandGen, 0, 5).Draw(t, "commands")
				data := encodeEntry(0, commands...)
				got, err := store.Apply(m.index, m.term, data, nil)
				require.NoError(t, err)
				// The store must have copied the data that it keeps.
				clear(data)
				var want []Result
				for i := range commands {
					want = append(want, m.apply(m.index, &commands[i]))
				}
				diff := cmp.Diff(want, got, equateContent)
				require.Equal(t, "", diff, "results (-model +store):\n%s", diff)
				gotResults = append(gotResults, got)
				wantResults = append(wantResults, want)
			},
			"empty entry": func(t *rapid.T) {
				m.index++
				m.term++
				got, err := store.Apply(m.index, m.term, nil, nil)
				require.NoError(t, err)
				require.Empty(t, got)
			},
			"get": func(t *rapid.T) {
				key := keyGen.Draw(t, "key")
				got, state, found := store.Get(key)
				want, wantFound := m.items[string(key)]
				diff := cmp.Diff(want, got, equateContent)
				require.Equal(t, "", diff, "found %v, want %v\n%s", found, wantFound, diff)
				require.Equal(t, wantFound, found, "found %v, want %v\n%s", found, wantFound, diff)
				require.Equal(t, store.State(), state, "state %+v", state)
				gotItems = append(gotItems, got)
				wantItems = append(wantItems, want)
			},
			"scan": func(t *rapid.T) {
				start := keyGen.Draw(t, "start")
				end := keyGen.Draw(t, "end")
				if rapid.Bool().Draw(t, "unbounded") {
					end = nil
				}
				limit := rapid.IntRange(1, 10).Draw(t, "limit")
				want := m.scan(start, end)
				var got []Item
				store.View().Scan(start, end, func(item Item) bool { got = append(got, item); return len(got) < limit })
				require.Equal(t, "", cmp.Diff(want[:min(limit, len(want))], got, equateContent))
			},
			"view": func(*rapid.T) { views = append(views, savedView{store.View(), m.clone()}) },
			"restore a view": func(t *rapid.T) {
				if len(views) == 0 {
					t.Skip("no view has been taken")
				}
				from := rapid.SampledFrom(views).Draw(t, "view")
				store.Restore(from.view)
				m = from.model.clone()
			},
			"restore a snapshot": func(t *rapid.T) {
				view := store.View()
				var buf bytes.Buffer
				require.NoError(t, WriteSnapshot(&buf, view))
				other, err := decodeSnapshot(buf.Bytes(), rapid.IntRange(1, buf.Len()).Draw(t, "chunk size"))
				require.NoError(t, err)
				require.True(t, other.Hash() == view.Hash(), "the snapshot's hash differs from the store's")
				store = newStore(hasher)
				store.Restore(other)
			},
			"": func(t *rapid.T) {
				// Do not always take a view, because that would prevent overwriting in place.
				if rapid.Bool().Draw(t, "compare everything") {
					m.requireEqual(t, store.View(), "store")
				}
				for key, want := range m.items {
					got := store.find([]byte(key))
					inTree := store.tree.get([]byte(key))
					if got == nil || got != inTree || got.modRevision != want.ModRevision {
						t.Fatalf("%s: index and tree have %+v and %+v, want %+v", key, got, inTree, want)
					}
				}
			},
		})
		m.requireEqual(t, store.View(), "store")
		diff := cmp.Diff(wantResults, gotResults, equateContent) + cmp.Diff(wantItems, gotItems, equateContent)
		require.Equal(t, "", diff, "results changed after they were returned")
		for i, v := range views {
			v.model.requireEqual(t, v.view, fmt.Sprintf("view %d", i))
		}
	})
}

func apply(t testing.TB, s *Store, commands ...Command) []Result {
	t.Helper()
	index := s.State().Index + 1
	results, err := s.Apply(index, 1, encodeEntry(0, commands...), nil)
	require.NoError(t, err)
	return results
}

func put(key, value string) Command {
	return Command{Kind: KindPut, Key: []byte(key), Value: []byte(value)}
}

func batch(steps ...Command) Command { return Command{Kind: KindBatch, Steps: steps} }

// TestCommands specifies the result of each kind of command.
func TestCommands(t *testing.T) {
	del := Command{Kind: KindDelete, Key: []byte("a")}
	get := Command{Kind: KindGet, Key: []byte("a")}
	swap := func(expect, value string) Command {
		return Command{Kind: KindCompareAndSwap, Key: []byte("a"), Expect: []byte(expect), Value: []byte(value)}
	}
	create := Command{Kind: KindCompareAndSwap, Key: []byte("a"), ExpectAbsent: true, Value: []byte("new")}
	for _, c := range []struct {
		name     string
		commands []Command
		want     string // result of the last command
	}{
		{
			name:     "first put",
			commands: []Command{put("a", "1")},
			want:     "rev 2, ok, version 1, created 2, modified 2",
		},
		{
			name:     "second put",
			commands: []Command{put("a", "1"), put("a", "2")},
			want:     "rev 3, ok, version 2, created 2, modified 3",
		},
		{
			name:     "delete",
			commands: []Command{put("a", "1"), del},
			want:     "rev 3, ok, found",
		},
		{
			name:     "delete of a missing key",
			commands: []Command{del},
			want:     "rev 1, ok",
		},
		{
			name:     "put after delete",
			commands: []Command{put("a", "1"), put("a", "2"), del, put("a", "3")},
			want:     "rev 5, ok, version 1, created 5, modified 5",
		},
		{
			name:     "swap",
			commands: []Command{put("a", "1"), swap("1", "2")},
			want:     "rev 3, ok, version 2, created 2, modified 3",
		},
		{
			name:     "swap with a mismatch",
			commands: []Command{put("a", "1"), swap("2", "3")},
			want:     "rev 2, failed, found \"1\", version 1, created 2, modified 2",
		},
		{
			name:     "swap of a missing key",
			commands: []Command{swap("", "1")},
			want:     "rev 1, failed",
		},
		{
			name:     "swap of an empty value",
			commands: []Command{put("a", ""), swap("", "1")},
			want:     "rev 3, ok, version 2, created 2, modified 3",
		},
		{
			name:     "create",
			commands: []Command{create},
			want:     "rev 2, ok, version 1, created 2, modified 2",
		},
		{
			name:     "create of an existing key",
			commands: []Command{put("a", "1"), create},
			want:     "rev 2, failed, found \"1\", version 1, created 2, modified 2",
		},
		{
			name:     "empty batch",
			commands: []Command{batch()},
			want:     "rev 1, ok",
		},
		{
			name:     "batch of reads",
			commands: []Command{put("a", "1"), batch(get)},
			want:     "rev 2, ok [rev 2, ok, found \"1\", version 1, created 2, modified 2]",
		},
		{
			name:     "batch",
			commands: []Command{batch(put("a", "1"), get, put("a", "2"), del, del)},
			want: "rev 2, ok [rev 2, ok, version 1, created 2, modified 2; " +
				"rev 2, ok, found \"1\", version 1, created 2, modified 2; " +
				"rev 2, ok, version 2, created 2, modified 2; rev 2, ok, found; rev 2, ok]",
		},
		{
			name:     "aborted batch",
			commands: []Command{put("a", "1"), batch(get, del, put("b", "1"), swap("1", "2"), get)},
			want: "rev 2, failed [rev 2, ok, found \"1\", version 1, created 2, modified 2; " +
				"rev 2, failed, found; rev 2, failed; rev 2, failed]",
		},
		{
			name:     "after an aborted batch",
			commands: []Command{put("a", "1"), batch(del, swap("1", "2")), swap("1", "2")},
			want:     "rev 3, ok, version 2, created 2, modified 3",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			results := apply(t, NewStore(), c.commands...)
			if len(results) != len(c.commands) {
				t.Fatalf("%d results for %d commands", len(results), len(c.commands))
			}
			require.Equal(t, c.want, formatResult(&results[len(results)-1]))
		})
	}
}

func formatResult(r *Result) string {
	s := fmt.Sprintf("rev %d, failed", r.Revision)
	if r.Succeeded {
		s = fmt.Sprintf("rev %d, ok", r.Revision)
	}
	if r.Found {
		s += ", found"
	}
	if r.Value != nil {
		s += fmt.Sprintf(" %q", r.Value)
	}
	if r.Version != 0 {
		s += fmt.Sprintf(", version %d, created %d, modified %d", r.Version, r.CreateRevision, r.ModRevision)
	}
	for i := range r.Steps {
		s += []string{" [", "; "}[min(i, 1)] + formatResult(&r.Steps[i])
	}
	if len(r.Steps) > 0 {
		s += "]"
	}
	return s
}

func TestApplyRejectsAppliedEntry(t *testing.T) {
	s := NewStore()
	apply(t, s, put("a", "1"))
	_, err := s.Apply(1, 1, encodeEntry(0, put("a", "2")), nil)
	require.Error(t, err, "entry 1 was applied twice")
	item, _, _ := s.Get([]byte("a"))
	require.Equal(t, "1", string(item.Value), "value %q", item.Value)
}

func TestMembershipIsPartOfViews(t *testing.T) {
	s := NewStore()
	require.NotNil(t, s.Membership(), "nil membership of a new store")
	before := s.View()
	m := &kvv1.Membership{
		ClusterId:  9,
		Voters:     []uint64{1, 2},
		Nodes:      []*kvv1.Member{{Id: 1, Incarnation: 5, Address: "a", PeerAddress: "b"}},
		RemovedIds: []uint64{3},
	}
	s.SetMembership(4, 2, m)
	got := s.State()
	require.Equal(t, (State{Revision: 1, Index: 4, Term: 2}), got, "state %+v", got)
	require.EqualValues(t, 0, before.Membership().GetClusterId(), "an earlier view has the new membership")
	require.True(t, s.View().Membership() == m)
	require.True(t, s.Membership() == m)
	other := NewStore()
	other.Restore(s.View())
	if other.Membership() != m || other.State() != s.State() {
		t.Fatalf("restored %v at %+v", other.Membership(), other.State())
	}
}

// Appending to a slice that the store returned does not corrupt the store.
func TestAppendingToItemIsSafe(t *testing.T) {
	s := NewStore()
	apply(t, s, put("key", "value"))
	item, _, _ := s.Get([]byte("key"))
	_ = append(item.Key, 'x')
	_ = append(item.Value, 'y')
	got, _, _ := s.Get([]byte("key"))
	require.Equal(t, "key", string(got.Key), "%+v", got)
	require.Equal(t, "value", string(got.Value), "%+v", got)
	require.EqualValues(t, 2, got.CreateRevision, "%+v", got)
}

// Reads, views and restores run concurrently with a writer. This test is mainly for the race
// detector.
func TestConcurrentReaders(t *testing.T) {
	s := NewStore()
	restored := NewStore()
	var wg sync.WaitGroup
	for range 3 {
		wg.Go(func() {
			for {
				v := s.View()
				n := 0
				v.Scan(nil, nil, func(item Item) bool { n += int(item.Version); return true })
				if n != int(v.State().Index) {
					t.Errorf("view at %d shows %d writes", v.State().Index, n)
				}
				item, state, _ := s.Get([]byte("k1"))
				if item.ModRevision > state.Revision {
					t.Errorf("item of revision %d at %d", item.ModRevision, state.Revision)
				}
				restored.Restore(v)
				if state.Index == 300 {
					return
				}
			}
		})
	}
	for i := range 300 {
		apply(t, s, put(fmt.Sprintf("k%d", i%100), "v"))
	}
	wg.Wait()
}

func TestHashDistinguishesStates(t *testing.T) {
	hash := func(commands ...Command) [32]byte {
		s := NewStore()
		apply(t, s, commands...)
		return s.View().Hash()
	}
	seen := map[[32]byte]string{}
	for name, h := range map[string][32]byte{
		"empty":                     hash(),
		"put":                       hash(put("a", "b")),
		"same bytes, longer key":    hash(put("ab", "")),
		"twice":                     hash(put("a", "b"), put("a", "b")),
		"recreated":                 hash(put("a", "b"), Command{Kind: KindDelete, Key: []byte("a")}, put("a", "b")),
		"only the revision differs": hash(put("a", "b"), Command{Kind: KindDelete, Key: []byte("a")}),
	} {
		other, ok := seen[h]
		assert.False(t, ok, "%q and %q have the same hash", name, other)
		seen[h] = name
	}
}

// A value that is most of its entry shares the memory of the entry. Other values are
// copied, so that they don't pin the entry.
func TestLargeValuesAreShared(t *testing.T) {
	large := bytes.Repeat([]byte("x"), minSharedValueSize)
	for _, c := range []struct {
		name     string
		commands []Command
		shared   bool
	}{
		{"alone", []Command{{Kind: KindPut, Key: []byte("k"), Value: large}}, true},
		{"one of two", []Command{{Kind: KindPut, Key: []byte("k"), Value: large}, put("other", string(large))}, false},
		{"small", []Command{{Kind: KindPut, Key: []byte("k"), Value: large[1:]}}, false},
	} {
		s := NewStore()
		data := encodeEntry(0, c.commands...)
		_, err := s.Apply(1, 1, data, nil)
		require.NoError(t, err)
		item, _, _ := s.Get([]byte("k"))
		before := bytes.Clone(item.Value)
		i := bytes.IndexByte(data, 'x')
		data[i] = 'y'
		shared := !bytes.Equal(item.Value, before)
		assert.Equal(t, c.shared, shared, "%s: value shares memory with its entry", c.name)
		if cap(item.Value) != len(item.Value) {
			t.Errorf("%s: the value has %d bytes of spare capacity", c.name, cap(item.Value)-len(item.Value))
		}
	}
}

func TestSizeAndUnload(t *testing.T) {
	s := NewStore()
	apply(t, s, put("a", "1"), put("b", string(make([]byte, 5000))), put("c", "3"))
	apply(t, s, put("a", "longer"), Command{Kind: KindDelete, Key: []byte("c")})
	want := s.Size()
	require.Greater(t, want, int64(5000))

	view := s.View()
	s.Unload()
	_, state, found := s.Get([]byte("a"))
	require.False(t, found)
	require.Equal(t, State{Revision: view.State().Revision, Index: 2, Term: view.State().Term, Unloaded: true}, state)
	require.True(t, s.View().State().Unloaded)
	require.Equal(t, NewStore().Size(), s.Size())

	s.Restore(view)
	require.Equal(t, view.State(), s.State())
	require.Equal(t, want, s.Size())
}
