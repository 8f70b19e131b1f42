package storage_test

import (
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"raftlab/kv/internal/storage"
)

// openAny opens a folder with a file of arbitrary content. Open either refuses it or
// returns a working Disk. It never panics, and never allocates by a length that the file
// claims.
func openAny(t *testing.T, f *folder, size int) {
	t.Helper()
	var m0, m1 runtime.MemStats
	runtime.ReadMemStats(&m0)
	d, err := storage.Open(f.o)
	runtime.ReadMemStats(&m1)
	n := m1.TotalAlloc - m0.TotalAlloc
	require.LessOrEqual(t, n, uint64(1<<20+500*size), "%d bytes allocated for a file of %d", n, size)
	if err != nil {
		require.True(t, strings.HasPrefix(err.Error(), "/d"), "the error does not begin with a path: %v", err)
		return
	}
	got, err := recovered(d)
	require.NoError(t, err)
	if got.commit > got.last() {
		t.Fatalf("commit past the end: %v", &got)
	}
	if got.term+1 == 0 || got.last()+1 == 0 {
		return // the fuzzer chose impossible terms or indexes
	}
	m := message(got.last()+1, 1, got.term+1, got.term+1, 0, got.commit)
	write(t, d, m)
	require.NoError(t, d.Close())
	want := got.apply(m)
	d = open(t, f.o)
	if again, err := recovered(d); err != nil || !again.equal(&want) {
		t.Fatalf("%v, %v; want %v", &again, err, &want)
	}
	require.NoError(t, d.Close())
}

// The content after the segment header is arbitrary, with or without valid checksums.
func FuzzJournal(f *testing.F) {
	content := one(f).content(journal1)[40:]
	f.Add(content, false)
	f.Add(content, true)
	f.Add(content[:len(content)-3], true)
	f.Fuzz(func(t *testing.T, data []byte, seal bool) {
		x := one(t)
		d := open(t, x.o)
		incarnation := d.Incarnation()
		require.NoError(t, d.Close())
		header := x.content(journal1)[:40:40]
		if seal {
			x.put(journal1, storage.Seal(data, incarnation))
		} else {
			x.put(journal1, append(header, data...))
		}
		openAny(t, x, len(data))
	})
}
