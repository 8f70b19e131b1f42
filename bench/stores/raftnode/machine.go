package main

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"io"
	"maps"
	"sync"
)

// machine is the replicated map.
type machine struct {
	mu   sync.RWMutex
	data map[string][]byte
}

// command returns the log entry of a put: the length of the key, the key and the value.
func command(key, value []byte) []byte {
	b := make([]byte, 0, binary.MaxVarintLen64+len(key)+len(value))
	return append(append(binary.AppendUvarint(b, uint64(len(key))), key...), value...)
}

// apply applies an entry and keeps nothing of its memory.
func (m *machine) apply(entry []byte) {
	length, n := binary.Uvarint(entry)
	key, value := entry[n:n+int(length)], bytes.Clone(entry[n+int(length):])
	m.mu.Lock()
	m.data[string(key)] = value
	m.mu.Unlock()
}

func (m *machine) get(key []byte) (value []byte, found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	value, found = m.data[string(key)]
	return value, found
}

func (m *machine) clone() map[string][]byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return maps.Clone(m.data)
}

func (m *machine) restore(r io.Reader) error {
	data := map[string][]byte{}
	if err := gob.NewDecoder(r).Decode(&data); err != nil {
		return err
	}
	m.mu.Lock()
	m.data = data
	m.mu.Unlock()
	return nil
}
