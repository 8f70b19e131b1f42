package runner

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/target"
)

const briefMeasure = "measure: {warmup: 0s, duration: 50ms, repetitions: 1, profile-duration: 0s}\n"

// notedStore has a note about its connection, and allows two streams on it.
type notedStore struct {
	*slowStore

	puts *atomic.Int64
}

func (notedStore) Notes() []string  { return []string{"two leaders"} }
func (notedStore) StreamLimit() int { return 2 }

func (s notedStore) Put(ctx context.Context, key, value []byte) error {
	s.puts.Add(1)
	return s.slowStore.Put(ctx, key, value)
}

func TestConnectionNotesPrecedeTheLoad(t *testing.T) {
	store := notedStore{slowStore: &slowStore{values: map[string][]byte{}}, puts: new(atomic.Int64)}
	addSystem(t, target.System{
		Connect: func(context.Context, target.Connection) (target.Client, error) { return store, nil },
	})
	var putsAtNote []int64
	run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, topology: external, op: put, clients: 1}\n"+
		briefMeasure, func(o *Options) {
		o.Endpoints = []string{"127.0.0.1:1"}
		o.Notify = func(note string) {
			if note == "two leaders" {
				putsAtNote = append(putsAtNote, store.puts.Load())
			}
		}
	})
	assert.Equal(t, []int64{0}, putsAtNote)
	assert.Contains(t, run.Warnings, "two leaders")
}

func TestStreamLimitIsNoted(t *testing.T) {
	for settings, want := range map[string]string{
		"clients: 5":           "opened more as needed, up to 3 for clients=5",
		"clients: 5, conns: 2": "conns=2 limits clients=5 to 4 calls in flight",
		"clients: 4, conns: 2": "",
	} {
		addSystem(t, target.System{
			SupportsConns: true,
			Connect: func(_ context.Context, c target.Connection) (target.Client, error) {
				assert.Equal(t, strings.Contains(settings, "conns"), c.ConnsFixed, settings)
				return notedStore{slowStore: &slowStore{values: map[string][]byte{}}, puts: new(atomic.Int64)}, nil
			},
		})
		run := execute(t, "name: x\nceiling: none\nfixed: {target: mystore, op: put, "+settings+"}\n"+briefMeasure, nil)
		warnings := strings.Join(run.Warnings, "\n")
		assert.Contains(t, warnings, want)
		assert.Equal(t, want != "", strings.Contains(warnings, "concurrent streams"), settings)
	}
}
