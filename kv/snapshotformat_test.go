package kv

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// The bytes of a snapshot, including the boundaries of its records, must not change between builds:
// during a rolling upgrade, nodes must have equal hashes and resume each other's transfers.
func TestSnapshotBytesAreStable(t *testing.T) {
	s := NewStore()
	apply(t, s, put("", ""), put(strings.Repeat("k", 2*snapshotBatchSize), "a large key"))
	for i := range 1000 {
		apply(t, s, put(fmt.Sprintf("small-%04d", i*7%900), strings.Repeat("s", i)))
	}
	// A tiny item fits into the record of some of these values, and not into that of others.
	for i := range 64 {
		apply(t, s,
			put(fmt.Sprintf("large-%02d", i), strings.Repeat("l", snapshotBatchSize-60+i)),
			put(fmt.Sprintf("large-%02d-tiny", i), ""))
	}
	apply(t, s, put("shared", strings.Repeat("x", minSharedValueSize)))

	const want = "f2c7b6a78cf6b9bf1ea3cc991d6101705f319dc3af935d5381af74983224cae8"
	require.Equal(t, want, fmt.Sprintf("%x", sha256.Sum256(encodeSnapshot(t, s.View()))))
}
