package kv

import (
	"bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"testing"
)

// Benchmarks use 16-byte keys and 256-byte values.
const benchValueSize = 256

func benchKey(i int) []byte { return fmt.Appendf(nil, "key-%012d", i) }

// benchStore returns a store with n keys, inserted in the given order.
func benchStore(b *testing.B, n int, order []int) *Store {
	b.Helper()
	s := NewStore()
	value := make([]byte, benchValueSize)
	var results []Result
	index := uint64(0)
	for chunk := range slices.Chunk(order[:n], 64) {
		data := AppendHeader(nil, 0)
		for _, i := range chunk {
			data = AppendCommand(data, &Command{Kind: KindPut, Key: benchKey(i), Value: value})
		}
		index++
		var err error
		if results, err = s.Apply(index, 1, data, results[:0]); err != nil {
			b.Fatal(err)
		}
	}
	return s
}

func permutation(n int) []int { return rand.New(rand.NewPCG(1, 2)).Perm(n) }

// BenchmarkApplyPut applies entries of puts to 100,000 keys. An operation is one entry. The variant
// with views takes a view before every 1,000th entry and holds it until the next one, which measures
// the cost of copy-on-write.
func BenchmarkApplyPut(b *testing.B) {
	const keys = 100_000
	for _, c := range []struct {
		commands  int
		withViews bool
	}{
		{commands: 1},
		{commands: 64},
		{commands: 64, withViews: true},
	} {
		b.Run(fmt.Sprintf("puts-per-entry=%d/views=%t", c.commands, c.withViews), func(b *testing.B) {
			s := benchStore(b, keys, permutation(keys))
			rng := rand.New(rand.NewPCG(3, 4))
			entries := make([][]byte, 1024)
			value := make([]byte, benchValueSize)
			for i := range entries {
				entries[i] = AppendHeader(nil, 0)
				for range c.commands {
					key := benchKey(rng.IntN(keys))
					entries[i] = AppendCommand(entries[i], &Command{Kind: KindPut, Key: key, Value: value})
				}
			}
			index := s.State().Index
			var results []Result
			var view *View
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if c.withViews && i%1000 == 0 {
					view = s.View()
				}
				index++
				var err error
				if results, err = s.Apply(index, 1, entries[i%len(entries)], results[:0]); err != nil {
					b.Fatal(err)
				}
			}
			runtime.KeepAlive(view)
			b.ReportMetric(float64(c.commands*b.N)/b.Elapsed().Seconds(), "puts/s")
		})
	}
}

// BenchmarkGet reports no percentiles, because reading the clock takes about as long as a lookup.
func BenchmarkGet(b *testing.B) {
	for _, keys := range []int{1000, 100_000} {
		b.Run(fmt.Sprintf("keys=%d", keys), func(b *testing.B) {
			s := benchStore(b, keys, permutation(keys))
			lookups := make([][]byte, 4096)
			rng := rand.New(rand.NewPCG(3, 4))
			for i := range lookups {
				lookups[i] = benchKey(rng.IntN(keys))
			}
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				if _, _, found := s.Get(lookups[i%len(lookups)]); !found {
					b.Fatal("a key is missing")
				}
			}
		})
	}
}

func BenchmarkWriteSnapshot(b *testing.B) {
	const keys = 100_000
	view := benchStore(b, keys, permutation(keys)).View()
	var buf bytes.Buffer
	if err := WriteSnapshot(&buf, view); err != nil {
		b.Fatal(err)
	}
	b.SetBytes(int64(buf.Len()))
	b.ReportAllocs()
	for b.Loop() {
		if err := WriteSnapshot(io.Discard, view); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(keys*float64(b.N)/b.Elapsed().Seconds(), "keys/s")
}

// BenchmarkDecodeSnapshot decodes 64 KiB chunks, the size in which snapshots are streamed.
func BenchmarkDecodeSnapshot(b *testing.B) {
	const keys = 100_000
	data := encodeSnapshot(b, benchStore(b, keys, permutation(keys)).View())
	b.SetBytes(int64(len(data)))
	b.ReportAllocs()
	for b.Loop() {
		if _, err := decodeSnapshot(data, 64<<10); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(keys*float64(b.N)/b.Elapsed().Seconds(), "keys/s")
}
