package storage_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/kv/internal/storage"
)

// openArbitrary opens a directory that contains a file of the given size with arbitrary content.
// Open must either reject it or return a working Disk. It must not panic, and a forged length must
// not cause a huge allocation.
func openArbitrary(t *testing.T, f *testDir, size int) {
	t.Helper()
	var memBefore, memAfter runtime.MemStats
	runtime.ReadMemStats(&memBefore)
	d, err := storage.Open(f.opts)
	runtime.ReadMemStats(&memAfter)
	n := memAfter.TotalAlloc - memBefore.TotalAlloc
	require.LessOrEqual(t, n, uint64(1<<20+500*size), "%d bytes allocated for a file of %d bytes", n, size)
	if err != nil {
		require.True(t, strings.HasPrefix(err.Error(), "/d"), "the error does not begin with a path: %v", err)
		return
	}
	got, err := recoveredState(d)
	require.NoError(t, err)
	if got.commit > got.last() {
		t.Fatalf("the commit index is beyond the log: %v", &got)
	}
	if got.term+1 == 0 || got.last()+1 == 0 {
		return // the fuzzer chose impossible terms or indexes
	}
	m := appendMessage(got.last()+1, 1, got.term+1, got.term+1, 0, got.commit)
	write(t, d, m)
	require.NoError(t, d.Close())
	want := got.apply(m)
	d = open(t, f.opts)
	if reopened, err := recoveredState(d); err != nil || !reopened.equal(&want) {
		t.Fatalf("%v, %v; want %v", &reopened, err, &want)
	}
	require.NoError(t, d.Close())
}

// FuzzWAL puts arbitrary content after a valid segment header, with or without valid checksums.
func FuzzWAL(f *testing.F) {
	content := oneSegment(f).content(segment1)[40:]
	f.Add(content, false)
	f.Add(content, true)
	f.Add(content[:len(content)-3], true)
	f.Fuzz(func(t *testing.T, data []byte, seal bool) {
		dir := oneSegment(t)
		d := open(t, dir.opts)
		incarnation := d.Incarnation()
		require.NoError(t, d.Close())
		header := dir.content(segment1)[:40:40]
		if seal {
			dir.put(segment1, storage.SealSegment(data, incarnation))
		} else {
			dir.put(segment1, append(header, data...))
		}
		openArbitrary(t, dir, len(data))
	})
}
