package driver_test

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/driver"
	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

// store is a map that can lose the puts of a key.
type store struct {
	mu   sync.Mutex
	keys map[string][]byte
	lost string
}

func (s *store) Put(_ context.Context, key, value []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if string(key) != s.lost || s.keys[s.lost] == nil {
		s.keys[string(key)] = bytes.Clone(value)
	}
	return nil
}

func (s *store) Get(_ context.Context, key []byte) ([]byte, bool, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	value, found := s.keys[string(key)]
	return value, found, nil
}

func (s *store) Close() error { return nil }

// A key of a system that shows an older value than the acknowledged one is told from the others.
func TestSystemIsReadBack(t *testing.T) {
	cfg := load.Config{Clients: 8, Keys: 16, KeyDistribution: load.Uniform, ValueSize: 16, Duration: 100 * time.Millisecond}
	s := &store{keys: map[string][]byte{}, lost: string(cfg.AppendKey(nil, 3))}
	driver.Systems = []*target.System{{Name: "map", Connect: func(context.Context, target.Connection) (target.Client, error) { return s, nil }}}
	t.Cleanup(func() { driver.Systems = nil })
	on, err := driver.NewClient("map", driver.Options{Endpoints: []string{"here"}})
	require.NoError(t, err)
	recording, err := load.Run(t.Context(), cfg, on, nil)
	require.NoError(t, err)
	require.Greater(t, recording.Operations, uint64(1000))

	keys := make([]int, cfg.Keys)
	for i := range keys {
		keys[i] = i
	}
	readings, err := load.ReadBack(t.Context(), cfg, on, keys, cfg.Keys, time.Minute, time.Now())
	require.NoError(t, err)
	require.Len(t, readings, cfg.Keys)
	for _, r := range readings {
		if r.Key == 3 {
			assert.Zero(t, r.Revision, "the lost put is not told")
		} else {
			assert.Equal(t, recording.AckedRevisions[r.Key], r.Revision, "key %d", r.Key)
		}
	}
	require.NoError(t, on.Close())
}

func TestSystemDoesNotConnect(t *testing.T) {
	tries := 0
	driver.Systems = []*target.System{{Name: "map", Connect: func(context.Context, target.Connection) (target.Client, error) {
		tries++
		return nil, errors.New("nobody there")
	}}}
	t.Cleanup(func() { driver.Systems = nil })
	on, err := driver.NewClient("map", driver.Options{Endpoints: []string{"here"}})
	require.NoError(t, err)
	for range 2 {
		_, err = on.Open(t.Context(), 0)
		assert.EqualError(t, err, "target map: nobody there")
	}
	assert.Equal(t, 1, tries)
	require.NoError(t, on.Close())
}
