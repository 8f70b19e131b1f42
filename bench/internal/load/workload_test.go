package load

import (
	"bytes"
	"compress/flate"
	"fmt"
	"math"
	"testing"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/encoding"
	"pgregory.net/rapid"

	"raftlab/internal/testutil"
	"raftlab/transport"
)

var allDistributions = []string{Uniform, Sequential}

// trace formats the first operations of one client, one per line.
func trace(c Config, client, operations int, withValues bool) string {
	var b bytes.Buffer
	s := newWorkload(&c, client, newSharedState(&c))
	for range operations {
		op := s.next()
		fmt.Fprintf(&b, "%s %s %d", op.Kind, op.Key, s.keyIndex)
		if withValues {
			fmt.Fprintf(&b, " %x", op.Value)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

func TestStreamDependsOnSeedAndClientOnly(t *testing.T) {
	for _, distribution := range allDistributions {
		c := testConfig()
		c.KeyDistribution = distribution
		c.ReadRatio = 0.3
		one := trace(c, 2, 100, true)
		assert.Equal(t, trace(c, 2, 100, true), one, "%s: the workload is not deterministic", distribution)
		assert.NotEqual(t, one, trace(c, 3, 100, true), "%s: two clients have the same operations", distribution)
		reseeded := c
		reseeded.Seed++
		assert.NotEqual(t, one, trace(reseeded, 2, 100, true), "%s: two seeds produce the same operations", distribution)
		// Variants that differ in value size receive the same keys.
		d := c
		d.ValueSize = 1000
		if trace(d, 2, 100, false) != trace(c, 2, 100, false) {
			t.Errorf("%s: the keys depend on the size of the values", distribution)
		}
	}
}

func TestKeysMatchTheirIndex(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := Config{
			Clients: rapid.IntRange(1, 9).Draw(t, "clients"),
			Keys:    rapid.IntRange(1, 3000).Draw(t, "keys"), KeyPrefix: "k-",
			KeyDistribution: rapid.SampledFrom(allDistributions).Draw(t, "distribution"),
			ReadRatio:       rapid.Float64Range(0, 1).Draw(t, "ratio"), ValueSize: rapid.IntRange(0, 40).Draw(t, "value"),
			Seed: rapid.Uint64().Draw(t, "seed"),
		}
		s := newWorkload(&c, rapid.IntRange(0, c.Clients-1).Draw(t, "client"), newSharedState(&c))
		for range 20 {
			op := s.next()
			k := s.keyIndex
			require.GreaterOrEqual(t, k, 0, "key %q has index %d", op.Key, k)
			require.Less(t, k, c.Keys, "key %q has index %d", op.Key, k)
			require.Equal(t, string(op.Key), string(c.AppendKey(nil, k)), "key %q has index %d", op.Key, k)
			if op.Kind == Put && len(op.Value) != c.ValueSize || op.Kind == Get && op.Value != nil {
				t.Fatalf("%s with a value of %d bytes", op.Kind, len(op.Value))
			}
		}
	})
}

func TestReadRatio(t *testing.T) {
	for _, ratio := range []float64{0, 0.25, 1} {
		c := testConfig()
		c.ReadRatio = ratio
		s := newWorkload(&c, 0, newSharedState(&c))
		gets := 0
		const n = 20000
		for range n {
			if s.next().Kind == Get {
				gets++
			}
		}
		// The tolerance is five standard deviations, which is zero for ratios of 0 and 1.
		d := math.Abs(float64(gets)/n - ratio)
		assert.LessOrEqual(t, d, 5*math.Sqrt(ratio*(1-ratio)/n), "ratio %v: %d of %d were gets", ratio, gets, n)
	}
}

func TestSequentialCoversAllKeys(t *testing.T) {
	c := testConfig()
	c.KeyDistribution = Sequential
	c.Keys = 10
	c.Clients = 4
	const want = "put k/0000000000000002 2\nput k/0000000000000003 3\nput k/0000000000000004 4\n"
	assert.Equal(t, want, trace(c, 1, 3, false), "client 1 of 4")
	s := newWorkload(&c, 3, newSharedState(&c))
	seen := map[int]int{}
	for range 2 * c.Keys {
		s.next()
		seen[s.keyIndex]++
	}
	for k := range c.Keys {
		if seen[k] != 2 {
			t.Errorf("key %d occurred %d times in two cycles", k, seen[k])
		}
	}
}

// Values are incompressible individually, in sequence and across clients.
func TestValuesDoNotCompress(t *testing.T) {
	c := testConfig()
	c.ValueSize = 1003 // not a multiple of the word size
	var all bytes.Buffer
	z, err := flate.NewWriter(&all, flate.BestCompression)
	require.NoError(t, err)
	written := 0
	for client := range 2 {
		s := newWorkload(&c, client, newSharedState(&c))
		for range 15 { // all within flate's window of 32 KiB
			n, err := z.Write(s.next().Value)
			require.NoError(t, err)
			written += n
		}
	}
	require.NoError(t, z.Close())
	if all.Len() < written {
		t.Errorf("%d bytes compress to %d", written, all.Len())
	}
}

func TestTextValues(t *testing.T) {
	c := testConfig()
	c.ValueSize = 1003
	c.TextValues = true
	s := newWorkload(&c, 0, newSharedState(&c))
	first := string(s.next().Value)
	require.Len(t, first, c.ValueSize)
	require.True(t, utf8.ValidString(first))
	require.NotEqual(t, first, string(s.next().Value))
}

// TestValueCompressibility compresses messages of many values as gRPC does between nodes.
func TestValueCompressibility(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it has a single goroutine")
	transport.RegisterCompressors() // registers the compressors
	for _, name := range []string{"gzip", "zstd"} {
		for _, size := range []int{256, 1000, 4 << 10, 64 << 10, 1 << 20} {
			for _, want := range []float64{0, 0.1, 0.3, 0.5, 0.9, 1} {
				c := testConfig()
				c.ValueSize = size
				c.Compressibility = want
				var message bytes.Buffer
				w, err := encoding.GetCompressor(name).Compress(&message)
				require.NoError(t, err)
				written := 0
				work := newWorkload(&c, 0, newSharedState(&c))
				for range max(1, 256<<10/size) {
					n, err := w.Write(work.next().Value)
					require.NoError(t, err)
					written += n
				}
				require.NoError(t, w.Close())
				got := 1 - float64(message.Len())/float64(written)
				if math.Abs(got-want) > 0.03 {
					t.Errorf("%s saves %.3f of values of %d bytes, want %v", name, got, size, want)
				}
			}
		}
	}
}
