package kv

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// decodeSnapshot passes data to a decoder in chunks of the given size.
func decodeSnapshot(data []byte, chunkSize int) (*View, error) {
	d := NewSnapshotDecoder()
	for len(data) > 0 {
		n := min(chunkSize, len(data))
		if _, err := d.Write(data[:n]); err != nil {
			return nil, err
		}
		data = data[n:]
	}
	return d.Finish()
}

// sampleStore returns a store whose snapshot has several records, including one with a single item
// that is larger than snapshotBatchSize.
func sampleStore(t testing.TB) *Store {
	t.Helper()
	s := NewStore()
	for i := range 700 {
		apply(t, s, put(fmt.Sprintf("key-%04d", i*3%700), strings.Repeat("v", i)))
	}
	apply(t, s, put("key-0300x", strings.Repeat("x", 3*snapshotBatchSize)), put("", "the empty key"), put("empty", ""))
	s.SetMembership(s.State().Index+1, 3, &kvv1.Membership{
		ClusterId: 1,
		Voters:    []uint64{1, 2, 3},
		Nodes:     []*kvv1.Member{{Id: 1, Address: "127.0.0.1:1", PeerAddress: "127.0.0.1:2"}},
	})
	return s
}

func encodeSnapshot(t testing.TB, v *View) []byte {
	t.Helper()
	var buf bytes.Buffer
	require.NoError(t, WriteSnapshot(&buf, v))
	return buf.Bytes()
}

// The generated decoder can read the records, which are in order and have about 64 KiB each.
func TestSnapshotMatchesProtobuf(t *testing.T) {
	view := sampleStore(t).View()
	data := encodeSnapshot(t, view)
	var records []*kvv1.SnapshotRecord
	for r := bufio.NewReader(bytes.NewReader(data)); ; {
		m := &kvv1.SnapshotRecord{}
		if err := (protodelim.UnmarshalOptions{MaxSize: -1}).UnmarshalFrom(r, m); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		records = append(records, m)
	}
	require.True(t, bytes.Equal(forgeSnapshot(t, records...), data), "the generated encoder writes other bytes")
	h := records[0].GetHeader()
	require.EqualValues(t, 1, h.GetFormat())
	require.EqualValues(t, view.State().Revision, h.GetRevision())
	require.EqualValues(t, view.State().Index, h.GetIndex())
	require.EqualValues(t, 3, h.GetTerm())
	require.EqualValues(t, view.State().Keys, h.GetKeys())
	require.True(t, proto.Equal(h.GetMembership(), view.Membership()))
	want := scanItems(view, nil, nil)
	for i, r := range records[1 : len(records)-1] {
		items := r.GetItems().GetItems()
		if len(items) == 0 || proto.Size(r) > snapshotBatchSize+16 && len(items) > 1 {
			t.Errorf("record %d has %d items in %d bytes", i, len(items), proto.Size(r))
		}
		for _, got := range items {
			w := want[0]
			want = want[1:]
			require.Equal(t, string(w.Key), string(got.GetKey()))
			require.Equal(t, string(w.Value), string(got.GetValue()))
			require.EqualValues(t, w.Version, got.GetVersion())
			require.EqualValues(t, w.CreateRevision, got.GetCreateRevision())
			require.EqualValues(t, w.ModRevision, got.GetModRevision())
		}
	}
	trailer := records[len(records)-1].GetTrailer()
	size := proto.Size(records[len(records)-1])
	body := data[:len(data)-size-protowire.SizeVarint(uint64(size))]
	if sum := crc32.Checksum(body, crc32.MakeTable(crc32.Castagnoli)); len(want) > 0 || trailer.GetCrc32C() != sum {
		t.Fatalf("trailer %v, crc %08x, %d items missing", trailer, sum, len(want))
	}
	require.GreaterOrEqual(t, len(records), 6, "only %d records", len(records))
}

func TestSnapshotRoundTrip(t *testing.T) {
	for name, s := range map[string]*Store{"empty": NewStore(), "sample": sampleStore(t)} {
		view := s.View()
		data := encodeSnapshot(t, view)
		for _, chunkSize := range []int{1, 7, 4096, 1 << 20} {
			got, err := decodeSnapshot(data, chunkSize)
			require.NoError(t, err, "%s in chunks of %d", name, chunkSize)
			require.Equal(t, view.State(), got.State(), "%s in chunks of %d", name, chunkSize)
			require.Equal(t, view.Hash(), got.Hash(), "%s in chunks of %d", name, chunkSize)
			require.True(t, proto.Equal(got.Membership(), view.Membership()), "%s in chunks of %d", name, chunkSize)
			again := encodeSnapshot(t, got)
			require.True(t, bytes.Equal(again, data), "%s: re-encoding the decoded snapshot changed its bytes", name)
		}
	}
}

// A snapshot does not contain writes that are applied while it is being written.
func TestSnapshotDuringWrites(t *testing.T) {
	s := sampleStore(t)
	view := s.View()
	want := view.Hash()
	d := NewSnapshotDecoder()
	n := 0
	w := writerFunc(func(p []byte) (int, error) {
		n++
		apply(t, s,
			put(fmt.Sprintf("key-%04d", n), "changed"),
			Command{Kind: KindDelete, Key: fmt.Appendf(nil, "key-%04d", 699-n)})
		return d.Write(p)
	})
	require.NoError(t, WriteSnapshot(w, view))

	got, err := d.Finish()
	require.NoError(t, err)
	require.Equal(t, want, got.Hash(), "the snapshot must not change")
	require.NotEqual(t, want, s.View().Hash(), "the store must have changed")
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestWriteSnapshotErrors(t *testing.T) {
	view := sampleStore(t).View()
	records := 0
	countRecords := writerFunc(func(p []byte) (int, error) {
		records++
		return len(p), nil
	})
	require.NoError(t, WriteSnapshot(countRecords, view))
	for fail := range records {
		n := 0
		err := WriteSnapshot(writerFunc(func(p []byte) (int, error) {
			if n++; n > fail {
				return 0, io.ErrClosedPipe
			}
			return len(p), nil
		}), view)
		require.ErrorIs(t, err, io.ErrClosedPipe, "record %d failed: error %v after %d writes", fail, err, n)
		require.Equal(t, fail+1, n, "record %d failed: error %v after %d writes", fail, err, n)
	}
	s := NewStore()
	apply(t, s, Command{Kind: KindPut, Key: []byte("k"), Value: make([]byte, MaxItemSize)})
	require.ErrorContains(t, WriteSnapshot(io.Discard, s.View()),
		"too large for a snapshot", "item larger than MaxItemSize")
}

// A snapshot can contain an item of the maximum size.
func TestSnapshotLargestItem(t *testing.T) {
	s := NewStore()
	apply(t, s, Command{Kind: KindPut, Key: []byte("k"), Value: make([]byte, MaxItemSize-1)})
	got, err := decodeSnapshot(encodeSnapshot(t, s.View()), 1<<20)
	require.NoError(t, err)
	require.Equal(t, s.State(), got.State())
}

// forgeSnapshot builds a snapshot from arbitrary records. A trailer without a checksum gets the
// valid one.
func forgeSnapshot(t testing.TB, records ...*kvv1.SnapshotRecord) []byte {
	t.Helper()
	var buf bytes.Buffer
	for _, r := range records {
		if tr := r.GetTrailer(); tr != nil && tr.GetCrc32C() == 0 {
			tr.Crc32C = crc32.Checksum(buf.Bytes(), castagnoli)
		}
		_, err := protodelim.MarshalTo(&buf, r)
		require.NoError(t, err)
	}
	return buf.Bytes()
}

func headerRecord(format uint32, keys uint64) *kvv1.SnapshotRecord {
	header := &kvv1.SnapshotHeader{Format: format, Index: 5, Term: 1, Revision: 9, Keys: keys}
	return &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Header{Header: header}}
}

func itemsRecord(items ...*kvv1.KeyValue) *kvv1.SnapshotRecord {
	return &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Items{Items: &kvv1.SnapshotItems{Items: items}}}
}

func trailerRecord(crc uint32) *kvv1.SnapshotRecord {
	return &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Trailer{Trailer: &kvv1.SnapshotTrailer{Crc32C: crc}}}
}

func keyValue(key string, version, create, mod uint64) *kvv1.KeyValue {
	return &kvv1.KeyValue{Key: []byte(key), Value: []byte("v"), Version: version, CreateRevision: create, ModRevision: mod}
}

func TestSnapshotDecoderRejectsInvalidInput(t *testing.T) {
	a := keyValue("a", 1, 2, 2)
	b := keyValue("b", 1, 3, 9)
	valid := forgeSnapshot(t, headerRecord(1, 2), itemsRecord(a, b), trailerRecord(0))
	_, err := decodeSnapshot(valid, 1)
	require.NoError(t, err, "the unmodified snapshot")
	flipped := bytes.Clone(valid)
	flipped[bytes.IndexByte(flipped, 'v')] ^= 1
	twoFields := append(headerBytes(t), 2<<3|2, 0) // header and items in one record
	for _, c := range []struct {
		name       string
		data       []byte
		want       string
		wantDetail string
	}{
		{
			name:       "empty",
			data:       nil,
			want:       "snapshot is truncated",
			wantDetail: "after 0 keys",
		},
		{
			name: "half",
			data: valid[:len(valid)/2],
			want: "snapshot is truncated",
		},
		{
			name:       "no trailer",
			data:       forgeSnapshot(t, headerRecord(1, 2), itemsRecord(a, b)),
			want:       "snapshot is truncated",
			wantDetail: "after 2 keys",
		},
		{
			name: "flipped bit",
			data: flipped,
			want: "snapshot checksum mismatch",
		},
		{
			name:       "wrong checksum",
			data:       forgeSnapshot(t, headerRecord(1, 0), trailerRecord(0xbad)),
			want:       "snapshot checksum mismatch",
			wantDetail: "00000bad",
		},
		{
			name:       "newer format",
			data:       forgeSnapshot(t, headerRecord(3, 0), trailerRecord(0)),
			want:       "unknown format version",
			wantDetail: "3; this build supports versions 1 and 2",
		},
		{
			name: "no format",
			data: forgeSnapshot(t, headerRecord(0, 0), trailerRecord(0)),
			want: "unknown format version",
		},
		{
			name: "unsorted keys",
			data: forgeSnapshot(t, headerRecord(1, 2), itemsRecord(b, a), trailerRecord(0)),
			want: "key 2 is not greater than the previous one",
		},
		{
			name: "duplicate key in another record",
			data: forgeSnapshot(t, headerRecord(1, 3), itemsRecord(a, b), itemsRecord(b), trailerRecord(0)),
			want: "key 3 is not greater than the previous one",
		},
		{
			name: "duplicate empty key",
			data: forgeSnapshot(t, headerRecord(1, 2), itemsRecord(&kvv1.KeyValue{}, &kvv1.KeyValue{}), trailerRecord(0)),
			want: "key 2 is not greater than the previous one",
		},
		{
			name: "more keys than announced",
			data: forgeSnapshot(t, headerRecord(1, 1), itemsRecord(a, b), trailerRecord(0)),
			want: "it has 2 keys, but its header says 1",
		},
		{
			name: "fewer keys than announced",
			data: forgeSnapshot(t, headerRecord(1, 1<<40), itemsRecord(a, b), trailerRecord(0)),
			want: "it has 2 keys, but its header says 1099511627776",
		},
		{
			name: "key from the future",
			data: forgeSnapshot(t, headerRecord(1, 1), itemsRecord(keyValue("a", 1, 2, 10)), trailerRecord(0)),
			want: "key 1 has revision 10, but the snapshot has revision 9",
		},
		{
			name: "unknown field in an item",
			data: append(forgeSnapshot(t, headerRecord(1, 1)), 6, tagRecordItems, 4, tagItem, 2, 6<<3, 1),
			want: "a field is unknown or truncated",
		},
		{
			name: "truncated item",
			data: append(forgeSnapshot(t, headerRecord(1, 1)), 4, tagRecordItems, 2, tagItem, 1),
			want: "a field is unknown or truncated",
		},
		{
			name:       "items first",
			data:       forgeSnapshot(t, itemsRecord(a)),
			want:       "malformed",
			wantDetail: "header",
		},
		{
			name:       "second header",
			data:       forgeSnapshot(t, headerRecord(1, 0), headerRecord(1, 0)),
			want:       "malformed",
			wantDetail: "header",
		},
		{
			name:       "after the trailer",
			data:       append(bytes.Clone(valid), valid...),
			want:       "malformed",
			wantDetail: "after the trailer",
		},
		{
			name:       "a byte after the trailer",
			data:       append(bytes.Clone(valid), 5),
			want:       "malformed",
			wantDetail: "after the trailer",
		},
		{
			name:       "unknown record",
			data:       append(forgeSnapshot(t, headerRecord(1, 0)), 2, 9<<3|2, 0),
			want:       "malformed",
			wantDetail: "unknown kind",
		},
		{
			name:       "two fields in a record",
			data:       protowire.AppendBytes(nil, twoFields),
			want:       "malformed",
			wantDetail: "more than one",
		},
		{
			name:       "empty record",
			data:       []byte{0},
			want:       "malformed",
			wantDetail: "empty",
		},
		{
			name:       "overlong length prefix",
			data:       bytes.Repeat([]byte{0xff}, 11),
			want:       "malformed",
			wantDetail: "length",
		},
		{
			name:       "huge record",
			data:       []byte{0xff, 0xff, 0xff, 0xff, 0x0f},
			want:       "too large for a snapshot",
			wantDetail: "the limit is",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			for _, chunkSize := range []int{1, 1 << 20} {
				v, err := decodeSnapshot(c.data, chunkSize)
				require.Nil(t, v)
				require.ErrorContains(t, err, c.want, "in chunks of %d", chunkSize)
				require.ErrorContains(t, err, c.wantDetail, "in chunks of %d", chunkSize)
			}
		})
	}
}

func headerBytes(t testing.TB) []byte {
	t.Helper()
	b, err := proto.Marshal(headerRecord(1, 0))
	require.NoError(t, err)
	return b
}

// After an error, the decoder returns the same error for all further calls.
func TestSnapshotDecoderErrorIsSticky(t *testing.T) {
	d := NewSnapshotDecoder()
	_, err := d.Write([]byte{0})
	require.ErrorContains(t, err, "malformed")
	n, err := d.Write(encodeSnapshot(t, NewStore().View()))
	require.Equal(t, 0, n)
	require.ErrorContains(t, err, "malformed")
	_, err = d.Finish()
	require.ErrorContains(t, err, "malformed")
	d = NewSnapshotDecoder()
	_, err = d.Write(encodeSnapshot(t, NewStore().View()))
	require.NoError(t, err)
	_, err = d.Finish()
	require.NoError(t, err)
	_, err = d.Finish()
	require.Error(t, err, "a second Finish would return a view that shares its tree with the first")
}

// Arbitrary input never causes a panic, and the result does not depend on how it is split into
// chunks. An accepted snapshot survives another round trip.
func FuzzSnapshotDecoder(f *testing.F) {
	s := NewStore()
	apply(f, s, put("a", "1"), put("b", "2"), put("a", "3"))
	s.SetMembership(2, 1, &kvv1.Membership{ClusterId: 1, Voters: []uint64{1}})
	f.Add(encodeSnapshot(f, s.View()), 3)
	f.Add(encodeSnapshot(f, NewStore().View()), 1)
	itemsA := itemsRecord(keyValue("a", 1, 2, 2))
	itemsB := itemsRecord(keyValue("b", 1, 3, 3))
	f.Add(forgeSnapshot(f, headerRecord(1, 2), itemsA, itemsB, trailerRecord(0)), 100)
	f.Add(forgeSnapshot(f, headerRecord(1, 2), itemsB, itemsA, trailerRecord(0)), 100)
	f.Add(forgeSnapshot(f, headerRecord(1, 1<<40), itemsA, itemsA, trailerRecord(0)), 5)
	f.Fuzz(func(t *testing.T, data []byte, chunkSize int) {
		// Also try the input with a valid checksum, since the decoder rejects most mutations otherwise.
		if n := len(data); n > 9 {
			fixed := bytes.Clone(data)
			binary.LittleEndian.PutUint32(fixed[n-4:], crc32.Checksum(fixed[:n-min(n, 10)], castagnoli))
			fuzzDecode(t, fixed, chunkSize)
		}
		fuzzDecode(t, data, chunkSize)
	})
}

func fuzzDecode(t *testing.T, data []byte, chunkSize int) {
	v, err := decodeSnapshot(data, max(chunkSize, 1))
	whole, wholeErr := decodeSnapshot(data, max(len(data), 1))
	require.Equal(t, fmt.Sprint(wholeErr), fmt.Sprint(err), "the error depends on the chunk size")
	if err != nil {
		return
	}
	again, err := decodeSnapshot(encodeSnapshot(t, v), 1<<20)
	require.NoError(t, err)
	require.EqualValues(t, v.Hash(), again.Hash())
	require.EqualValues(t, v.State(), again.State())
	require.EqualValues(t, v.Hash(), whole.Hash())

	s := NewStore()
	s.Restore(v)
	require.Equal(t, v.State(), s.State())
	for _, want := range scanItems(v, nil, nil) {
		got, _, found := s.Get(want.Key)
		require.True(t, found && bytes.Equal(want.Value, got.Value), "key %q", want.Key)
	}
}

// An interrupted transfer can resume from another node's snapshot, so the bytes must depend only on
// the state. It must not matter whether a node reached that state by applying every entry or by
// restoring snapshots along the way.
func TestSnapshotIsDeterministic(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		one := NewStore()
		other := NewStore()
		var ids []uint64
		clock := int64(1000)
		applyToBoth := func(commands ...Command) []Result {
			applyAt(t, other, clock, commands...)
			return applyAt(t, one, clock, commands...)
		}
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			clock += rapid.Int64Range(0, 20).Draw(rt, "clock")
			switch rapid.IntRange(0, 5).Draw(rt, "action") {
			case 0:
				other = restoreFromSnapshot(t, other)
			case 1:
				other.View() // makes the tree shared
			case 2:
				ttl := rapid.Int64Range(0, 200).Draw(rt, "ttl")
				ids = append(ids, applyToBoth(Command{Kind: KindOpenSession, SessionTTL: ttl})[0].SessionID)
			case 3:
				large := bytes.Repeat([]byte{'x'}, snapshotBatchSize/3)
				applyToBoth(Command{Kind: KindPut, Key: keyGen.Draw(rt, "key"), Value: large})
			default:
				commands := rapid.SliceOfN(commandGen, 1, 5).Draw(rt, "commands")
				if len(ids) > 0 {
					sequence := uint64(rapid.IntRange(1, 20).Draw(rt, "sequence"))
					id := rapid.SampledFrom(ids).Draw(rt, "session")
					acknowledged := rapid.Uint64Range(0, sequence).Draw(rt, "acknowledged")
					commands[0] = inSession(commands[0], id, sequence, acknowledged)
				}
				applyToBoth(commands...)
			}
			if rapid.Bool().Draw(rt, "membership") {
				m := &kvv1.Membership{ClusterId: 1, Voters: []uint64{1, rapid.Uint64Range(2, 9).Draw(rt, "voter")}}
				for _, s := range []*Store{one, other} {
					s.SetMembership(s.State().Index+1, 3, m)
				}
			}
			identical := bytes.Equal(encodeSnapshot(t, one.View()), encodeSnapshot(t, other.View()))
			require.True(rt, identical, "the snapshots at index %d differ", one.State().Index)
		}
	})
}

// A decoder that has discarded its items, at whatever point, verifies a snapshot like any other.
func TestSnapshotDecoderDiscardsItems(t *testing.T) {
	want := storeWithValues(t, 6, func(i int) int { return []int{10, 300 << 10, 5000}[i%3] }).View()
	data := encodeSnapshot(t, want)
	decode := func(data []byte, discardAt int) (*View, error) {
		d := NewSnapshotDecoder()
		for offset := 0; offset < len(data); offset += 50_000 {
			if offset >= discardAt {
				d.DiscardItems()
			}
			_, _ = d.Write(data[offset:min(offset+50_000, len(data))]) // Finish repeats an error
		}
		return d.Finish()
	}
	corrupt := bytes.Clone(data)
	corrupt[len(data)/2]++

	for discardAt := 0; discardAt < len(data); discardAt += 50_000 {
		got, err := decode(data, discardAt)
		require.NoError(t, err)
		wantState := want.State()
		wantState.Unloaded = true
		require.Equal(t, wantState, got.State())
		require.Empty(t, scanItems(got, nil, nil))
		_, err = decode(corrupt, discardAt)
		require.ErrorContains(t, err, "checksum")
	}
}
