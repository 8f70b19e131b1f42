package main

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/text/encoding/unicode"

	"raftlab/internal/clienttest"
	"raftlab/internal/testutil"
	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var emptyScan = withTrailer()

// withTrailer returns the output of a scan that has printed the given lines.
func withTrailer(lines ...string) string {
	text := strings.Join(lines, "")
	return fmt.Sprintf("%s# keys: %d, crc32: %08x\n", text, len(lines), crc32.ChecksumIEEE([]byte(text)))
}

// loadIntoNewCluster returns the outcome of load, and what scan prints afterward.
func loadIntoNewCluster(t *testing.T, stdin string, args ...string) (loaded outcome, scanned string) {
	t.Helper()
	address := clienttest.Start(t, 1).Addresses()[0]
	loaded = raftkv(t.Context(), stdin, append([]string{"load", "--endpoints", address}, args...)...)
	return loaded, raftkv(t.Context(), "", "scan", "", "--endpoints", address).stdout
}

// load writes the output of scan to another cluster with the same bytes, however an editor has saved it.
func TestScanAndLoad(t *testing.T) {
	items := map[string]string{
		"a":               "x\ty",
		"b":               `"x\ty"`,
		"c":               "",
		"d":               "\xff\x00\r\n",
		`"e"`:             " two words ",
		"f\t\n":           "{}",
		"g":               strings.Repeat("large", maxLoadBatchSize/4),
		"h\u00a0":         "\u2028",
		"i\r":             "ends in\r",
		"\ufeffj":         "größer 🙂",
		scanTrailerPrefix: scanTrailerPrefix,
	}
	old := clienttest.Start(t, 1).Addresses()[0]
	for key, value := range items {
		got := raftkv(t.Context(), value, "put", key, "-", "--endpoints", old)
		require.Equal(t, exitOK, got.code, "%+v", got)
	}
	saved := raftkv(t.Context(), "", "scan", "", "--endpoints", old).stdout
	crlf := strings.ReplaceAll(saved, "\n", "\r\n")
	utf16 := func(order unicode.Endianness) string {
		text, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(crlf)
		require.NoError(t, err)
		return text
	}

	for name, text := range map[string]string{
		"unchanged":           saved,
		"CRLF":                crlf,
		"byte order mark":     "\ufeff" + crlf,
		"UTF-16LE":            utf16(unicode.LittleEndian),
		"UTF-16BE":            utf16(unicode.BigEndian),
		"empty lines":         "\n" + saved + "  \r\n",
		"no final line break": strings.TrimSuffix(saved, "\n"),
	} {
		for _, partial := range []string{"--partial=false", "--partial"} {
			fresh := clienttest.Start(t, 1).Addresses()[0]
			loaded := raftkv(t.Context(), text, "load", "-", partial, "--endpoints", fresh)
			require.Equal(t, outcome{code: exitOK, stdout: "keys loaded: 11\n"}, loaded, "%s %s", name, partial)
			for key, value := range items {
				got := raftkv(t.Context(), "", "get", key, "--endpoints", fresh)
				assert.Equal(t, outcome{code: exitOK, stdout: value}, got, "%s %s: key %q", name, partial, key)
			}
		}
	}
}

// Each input begins with more than one batch, which load must not write before it has seen the rest.
func TestLoadWritesNothingUnlessAllIsValid(t *testing.T) {
	large := "a\t" + strings.Repeat("x", maxLoadBatchSize) + "\n"
	start := large + "b\t2\n"
	whole := withTrailer(large, "b\t2\n", "c\t3\n")
	for _, test := range []struct {
		name, text string
		problem    string // empty if there is none
		keys       int    // that --partial loads, or -1 if it has the same problem
	}{
		{name: "whole", text: whole, keys: 3},
		{name: "two scans", text: whole + whole, keys: 6},
		{name: "an empty scan", text: emptyScan},
		{name: "nothing", problem: "is missing"},
		{name: "no trailer", text: start, problem: "is missing", keys: 2},
		{name: "cut in the trailer", text: whole[:len(whole)-2], problem: "line 4 is", keys: 3},
		{name: "a missing line", text: strings.Replace(whole, "c\t3\n", "", 1), problem: "line 3 is", keys: 2},
		{name: "a changed value", text: strings.Replace(whole, "c\t3", "c\t4", 1), problem: "modified", keys: 3},
		{name: "a part before a whole", text: start + whole, problem: "line 6 is", keys: 5},
		{name: "a part after a whole", text: whole + start, problem: "is missing", keys: 5},
		{name: "cut in a value", text: start + "c\t3", problem: "line 3 is incomplete", keys: -1},
		{name: "no tab", text: start + "c 3\n", problem: `line 3 is not output of scan: want a key, a tab`, keys: -1},
		{name: "Latin-1", text: start + "c\t\"\xe9\"\n", problem: "its value is not UTF-8", keys: -1},
		{name: "CR line ends", text: start + "c\t3\rd\t4\r", problem: `unescaped character "\r"`, keys: -1},
		{name: "a second mark", text: start + "\ufeffc\t3\n", problem: `unescaped character "\ufeff"`, keys: -1},
		{name: "an open quote", text: start + "\"c\t3\n", problem: "its key begins with a quote", keys: -1},
		{name: "an empty key", text: start + "\t3\n", problem: "its key has 0 bytes", keys: -1},
		{
			name:    "a long key",
			text:    start + strings.Repeat("k", kv.MaxKeySize+1) + "\t3\n",
			problem: "its key has 65537 bytes, but must have 1 to 65536",
			keys:    -1,
		},
	} {
		t.Run(test.name, func(t *testing.T) {
			file := filepath.Join(t.TempDir(), "backup.txt")
			require.NoError(t, os.WriteFile(file, []byte(test.text), 0o600))
			for _, args := range [][]string{{file}, {"-"}, {"-", "--partial"}} {
				loaded, scanned := loadIntoNewCluster(t, test.text, args...)
				if isPartial := len(args) > 1; test.problem == "" || isPartial && test.keys >= 0 {
					assert.Equal(t, outcome{code: exitOK, stdout: fmt.Sprintf("keys loaded: %d\n", test.keys)}, loaded, args)
					continue
				}
				assert.Equal(t, exitFailure, loaded.code, args)
				assert.Contains(t, loaded.stderr, test.problem, args)
				assert.Equal(t, emptyScan, scanned, args)
			}
		})
	}
}

func TestLoadLeavesNoTemporaryFile(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	loaded, _ := loadIntoNewCluster(t, withTrailer("a\t1\n"), "-")
	require.Equal(t, exitOK, loaded.code)
	require.NoError(t, os.Remove(dir), "the directory is not empty")

	loaded, _ = loadIntoNewCluster(t, withTrailer("a\t1\n"), "-")
	assert.Equal(t, exitFailure, loaded.code)
	assert.Contains(t, loaded.stderr, "TMPDIR must name a directory")
}

// endlessLine never has a line break.
type endlessLine struct{}

func (endlessLine) Read(p []byte) (int, error) {
	return copy(p, bytes.Repeat([]byte("x"), len(p))), nil
}

func TestOversizedLinesAreRejected(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it reads hundreds of megabytes in one goroutine")
	assert.ErrorContains(t, readBackup(endlessLine{}, true, nil), "line 1 is not output of scan: it exceeds 256 MiB")
	item := strings.NewReader("k\t" + strings.Repeat("x", kv.MaxItemSize) + "\n")
	assert.ErrorContains(t, readBackup(item, true, nil), "of 67108865 bytes exceed the limit of 67108864")
}

// When load times out, the error names the flag to raise.
func TestLoadTimeout(t *testing.T) {
	in, held := io.Pipe()
	defer held.Close() //nolint:errcheck // nothing was written
	var stderr bytes.Buffer
	args := []string{"load", "-", "--timeout", "50ms", "--endpoints", clienttest.Start(t, 1).Addresses()[0]}
	assert.EqualValues(t, exitFailure, run(t.Context(), args, in, io.Discard, &stderr))
	assert.Contains(t, stderr.String(), "(--timeout is 50ms)")
}

// Batches reuse their memory, which must not mix up their items.
func TestLoadOfManyBatches(t *testing.T) {
	backup := randomBackup(5000, true)
	require.Greater(t, len(backup), 4*maxLoadBatchSize)
	loaded, scanned := loadIntoNewCluster(t, backup, "-")
	assert.Equal(t, outcome{code: exitOK, stdout: "keys loaded: 5000\n"}, loaded)
	assert.True(t, scanned == backup, "scan differs from the backup") //nolint:testifylint // too long for a diff
}

func TestFailedScanPrintsNoTrailer(t *testing.T) {
	var out bytes.Buffer
	err := printItems(&out, func(yield func(*kvv1.KeyValue, error) bool) {
		_ = yield(&kvv1.KeyValue{Key: []byte("a"), Value: []byte("1")}, nil) && yield(nil, io.ErrUnexpectedEOF)
	}, false)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	assert.Equal(t, "a\t1\n", out.String())
}

func TestScanReportsFailedWrite(t *testing.T) {
	closed, out := io.Pipe()
	require.NoError(t, closed.Close())
	var stderr bytes.Buffer
	args := []string{"scan", "", "--endpoints", clienttest.Start(t, 1).Addresses()[0]}
	assert.EqualValues(t, exitFailure, run(t.Context(), args, nil, out, &stderr))
	assert.Contains(t, stderr.String(), io.ErrClosedPipe.Error())
}

// randomBackup returns the output of a scan whose values have 100 bytes on average.
func randomBackup(keys int, isBinary bool) string {
	random := rand.New(rand.NewPCG(1, 0))
	lines := make([]string, keys)
	for i := range lines {
		value := make([]byte, random.IntN(201))
		for j := range value {
			value[j] = byte(random.Uint32())
			if !isBinary {
				value[j] = 'a' + value[j]%26
			}
		}
		lines[i] = fmt.Sprintf("key/%08d\t%s\n", i, quoteWithStrconv(string(value)))
	}
	return withTrailer(lines...)
}

// BenchmarkBackup measures load and scan, including the work of a node in the same process.
func BenchmarkBackup(b *testing.B) {
	for _, data := range []string{"text", "binary"} {
		for _, keys := range []int{10_000, 100_000} {
			b.Run(fmt.Sprintf("data=%s/keys=%d", data, keys), func(b *testing.B) {
				backup := randomBackup(keys, data == "binary")
				address := clienttest.Start(b, 1).Addresses()[0]
				do := func(b *testing.B, args ...string) {
					args = append(args, "--endpoints", address, "--timeout", "1m")
					require.EqualValues(b, exitOK, run(b.Context(), args, strings.NewReader(backup), io.Discard, b.Output()))
				}
				do(b, "load", "-")
				for _, args := range [][]string{{"scan", ""}, {"load", "-"}} {
					b.Run("command="+args[0], func(b *testing.B) {
						b.SetBytes(int64(len(backup)))
						b.ReportAllocs()
						for b.Loop() {
							do(b, args...)
						}
					})
				}
			})
		}
	}
}
