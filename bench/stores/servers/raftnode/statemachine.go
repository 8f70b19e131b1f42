package main

import (
	"bytes"
	"encoding/binary"
	"encoding/gob"
	"io"
	"maps"
	"sync"
)

// stateMachine is the replicated map. It is safe for concurrent use.
type stateMachine struct {
	mu   sync.RWMutex
	data map[string][]byte
}

// encodePut returns the log entry for a put: the length of the key as a varint, the key, and the
// value.
func encodePut(key, value []byte) []byte {
	b := make([]byte, 0, binary.MaxVarintLen64+len(key)+len(value))
	b = binary.AppendUvarint(b, uint64(len(key)))
	b = append(b, key...)
	return append(b, value...)
}

// apply applies an entry from encodePut. It does not retain the slice.
func (m *stateMachine) apply(entry []byte) {
	keyLen, keyStart := binary.Uvarint(entry)
	keyEnd := keyStart + int(keyLen)
	key := entry[keyStart:keyEnd]
	value := bytes.Clone(entry[keyEnd:])
	m.mu.Lock()
	m.data[string(key)] = value
	m.mu.Unlock()
}

func (m *stateMachine) get(key []byte) (value []byte, found bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	value, found = m.data[string(key)]
	return value, found
}

func (m *stateMachine) clone() map[string][]byte {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return maps.Clone(m.data)
}

func (m *stateMachine) restore(r io.Reader) error {
	data := map[string][]byte{}
	if err := gob.NewDecoder(r).Decode(&data); err != nil {
		return err
	}
	m.mu.Lock()
	m.data = data
	m.mu.Unlock()
	return nil
}
