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

// decode passes data to a decoder in pieces of the given size.
func decode(data []byte, piece int) (*View, error) {
	d := NewSnapshotDecoder()
	for len(data) > 0 {
		n := min(piece, len(data))
		if _, err := d.Write(data[:n]); err != nil {
			return nil, err
		}
		data = data[n:]
	}
	return d.Finish()
}

// sample returns a store with a snapshot of several records. One record has a single item
// larger than snapshotBatchSize.
func sample(t testing.TB) *Store {
	t.Helper()
	s := NewStore()
	for i := range 700 {
		apply(t, s, put(fmt.Sprintf("key-%04d", i*3%700), strings.Repeat("v", i)))
	}
	apply(t, s, put("key-0300x", strings.Repeat("x", 3*snapshotBatchSize)), put("", "the empty key"), put("empty", ""))
	s.SetMembership(s.State().Index+1, 3, &kvv1.Membership{
		ClusterId: 1, Voters: []uint64{1, 2, 3}, Nodes: []*kvv1.Member{{Id: 1, Address: "127.0.0.1:1", PeerAddress: "127.0.0.1:2"}},
	})
	return s
}

func snapshotOf(t testing.TB, v *View) []byte {
	t.Helper()
	var buf bytes.Buffer
	require.NoError(t, WriteSnapshot(&buf, v))
	return buf.Bytes()
}

// The generated decoder reads the records. They are about 64 KiB each and in order.
func TestSnapshotIsProto(t *testing.T) {
	view := sample(t).View()
	data := snapshotOf(t, view)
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
	h := records[0].GetHeader()
	require.EqualValues(t, 1, h.GetFormat())
	require.EqualValues(t, view.State().Revision, h.GetRevision())
	require.EqualValues(t, view.State().Index, h.GetIndex())
	require.EqualValues(t, 3, h.GetTerm())
	require.EqualValues(t, view.State().Keys, h.GetKeys())
	require.True(t, proto.Equal(h.GetMembership(), view.Membership()))
	want := collect(view, nil, nil)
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
	for name, s := range map[string]*Store{"empty": NewStore(), "sample": sample(t)} {
		view := s.View()
		data := snapshotOf(t, view)
		for _, piece := range []int{1, 7, 4096, 1 << 20} {
			got, err := decode(data, piece)
			require.NoError(t, err, "%s in pieces of %d", name, piece)
			if got.State() != view.State() || got.Hash() != view.Hash() || !proto.Equal(got.Membership(), view.Membership()) {
				t.Fatalf("%s in pieces of %d: state %+v, want %+v, or another hash or membership", name, piece, got.State(), view.State())
			}
			again := snapshotOf(t, got)
			require.True(t, bytes.Equal(again, data), "%s: a snapshot of the snapshot has other bytes", name)
		}
	}
}

// A snapshot does not contain writes made while it is read.
func TestSnapshotDuringWrites(t *testing.T) {
	s := sample(t)
	view := s.View()
	want := view.Hash()
	d := NewSnapshotDecoder()
	n := 0
	if err := WriteSnapshot(writerFunc(func(p []byte) (int, error) {
		n++
		apply(t, s, put(fmt.Sprintf("key-%04d", n), "changed"), Command{Kind: KindDelete, Key: fmt.Appendf(nil, "key-%04d", 699-n)})
		return d.Write(p)
	}), view); err != nil {
		t.Fatal(err)
	}
	got, err := d.Finish()
	if err != nil || got.Hash() != want || s.View().Hash() == want {
		t.Fatalf("err %v, snapshot unchanged %v, store changed %v", err, got.Hash() == want, s.View().Hash() != want)
	}
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestWriteSnapshotErrors(t *testing.T) {
	view := sample(t).View()
	records := 0
	require.NoError(t, WriteSnapshot(writerFunc(func(p []byte) (int, error) { records++; return len(p), nil }), view))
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
	require.ErrorContains(t, WriteSnapshot(io.Discard, s.View()), "too large for a snapshot", "item above the cap")
}

// A snapshot can contain an item of the maximum size.
func TestSnapshotLargestItem(t *testing.T) {
	s := NewStore()
	apply(t, s, Command{Kind: KindPut, Key: []byte("k"), Value: make([]byte, MaxItemSize-1)})
	got, err := decode(snapshotOf(t, s.View()), 1<<20)
	require.NoError(t, err)
	require.Equal(t, s.State(), got.State())
}

// forge builds a snapshot from arbitrary records, with a valid checksum.
func forge(t testing.TB, records ...*kvv1.SnapshotRecord) []byte {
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
	return &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Header{Header: &kvv1.SnapshotHeader{Format: format, Index: 5, Term: 1, Revision: 9, Keys: keys}}}
}

func itemsRecord(items ...*kvv1.KeyValue) *kvv1.SnapshotRecord {
	return &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Items{Items: &kvv1.SnapshotItems{Items: items}}}
}

func trailerRecord(crc uint32) *kvv1.SnapshotRecord {
	return &kvv1.SnapshotRecord{Record: &kvv1.SnapshotRecord_Trailer{Trailer: &kvv1.SnapshotTrailer{Crc32C: crc}}}
}

func item(key string, version, create, mod uint64) *kvv1.KeyValue {
	return &kvv1.KeyValue{Key: []byte(key), Value: []byte("v"), Version: version, CreateRevision: create, ModRevision: mod}
}

func TestSnapshotDecoderRefuses(t *testing.T) {
	a, b := item("a", 1, 2, 2), item("b", 1, 3, 9)
	good := forge(t, headerRecord(1, 2), itemsRecord(a, b), trailerRecord(0))
	_, err := decode(good, 1)
	require.NoError(t, err, "the good one")
	flipped := bytes.Clone(good)
	flipped[bytes.IndexByte(flipped, 'v')] ^= 1
	both := append(headerBytes(t), 2<<3|2, 0) // header and items in one record
	for _, c := range []struct {
		name string
		data []byte
		want string
		says string
	}{
		{"nothing", nil, "snapshot is truncated", "after 0 keys"},
		{"half", good[:len(good)/2], "snapshot is truncated", ""},
		{"no trailer", forge(t, headerRecord(1, 2), itemsRecord(a, b)), "snapshot is truncated", "after 2 keys"},
		{"flipped bit", flipped, "snapshot checksum mismatch", ""},
		{"wrong checksum", forge(t, headerRecord(1, 0), trailerRecord(0xbad)), "snapshot checksum mismatch", "00000bad"},
		{"newer format", forge(t, headerRecord(2, 0), trailerRecord(0)), "unknown format version", "2, this program knows 1"},
		{"no format", forge(t, headerRecord(0, 0), trailerRecord(0)), "unknown format version", ""},
		{"items first", forge(t, itemsRecord(a)), "malformed", "header"},
		{"second header", forge(t, headerRecord(1, 0), headerRecord(1, 0)), "malformed", "header"},
		{"after the trailer", append(bytes.Clone(good), good...), "malformed", "after the trailer"},
		{"a byte after the trailer", append(bytes.Clone(good), 5), "malformed", "after the trailer"},
		{"unknown record", append(forge(t, headerRecord(1, 0)), 2, 9<<3|2, 0), "malformed", "unknown kind"},
		{"two fields in one", binary.AppendUvarint(nil, uint64(len(both))), "", ""},
		{"empty record", []byte{0}, "malformed", "empty"},
		{"endless length", bytes.Repeat([]byte{0xff}, 11), "malformed", "length"},
		{"huge record", []byte{0xff, 0xff, 0xff, 0xff, 0x0f}, "too large for a snapshot", "at most"},
	} {
		if c.name == "two fields in one" {
			c.data, c.want, c.says = append(c.data, both...), "malformed", "more than one"
		}
		t.Run(c.name, func(t *testing.T) {
			for _, piece := range []int{1, 1 << 20} {
				v, err := decode(c.data, piece)
				require.Nil(t, v)
				require.ErrorContains(t, err, c.want, "in pieces of %d", piece)
				require.ErrorContains(t, err, c.says, "in pieces of %d", piece)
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
func TestSnapshotDecoderErrorStays(t *testing.T) {
	d := NewSnapshotDecoder()
	_, err := d.Write([]byte{0})
	require.ErrorContains(t, err, "malformed")
	n, err := d.Write(snapshotOf(t, NewStore().View()))
	require.Equal(t, 0, n)
	require.ErrorContains(t, err, "malformed")
	_, err = d.Finish()
	require.ErrorContains(t, err, "malformed")
	d = NewSnapshotDecoder()
	_, err = d.Write(snapshotOf(t, NewStore().View()))
	require.NoError(t, err)
	_, err = d.Finish()
	require.NoError(t, err)
	_, err = d.Finish()
	require.Error(t, err, "finished twice: two views would share a tree")
}

// Arbitrary bytes never cause a panic. An accepted snapshot can be written and read
// again, however the bytes were split.
func FuzzSnapshotDecoder(f *testing.F) {
	s := NewStore()
	apply(f, s, put("a", "1"), put("b", "2"), put("a", "3"))
	s.SetMembership(2, 1, &kvv1.Membership{ClusterId: 1, Voters: []uint64{1}})
	f.Add(snapshotOf(f, s.View()), 3)
	f.Add(snapshotOf(f, NewStore().View()), 1)
	f.Add(forge(f, headerRecord(1, 2), itemsRecord(item("a", 1, 2, 2)), itemsRecord(item("b", 1, 3, 3)), trailerRecord(0)), 100)
	f.Fuzz(func(t *testing.T, data []byte, piece int) {
		// Insert a valid checksum, or the decoder would refuse most changed snapshots.
		if n := len(data); n > 9 {
			fixed := bytes.Clone(data)
			binary.LittleEndian.PutUint32(fixed[n-4:], crc32.Checksum(fixed[:n-min(n, 10)], castagnoli))
			fuzzDecode(t, fixed, piece)
		}
		fuzzDecode(t, data, piece)
	})
}

func fuzzDecode(t *testing.T, data []byte, piece int) {
	v, err := decode(data, max(piece, 1))
	whole, wholeErr := decode(data, max(len(data), 1))
	require.Equal(t, fmt.Sprint(wholeErr), fmt.Sprint(err), "in pieces: %v; whole: %v", err, wholeErr)
	if err != nil {
		return
	}
	again, err := decode(snapshotOf(t, v), 1<<20)
	require.NoError(t, err)
	require.EqualValues(t, v.Hash(), again.Hash())
	require.EqualValues(t, v.State(), again.State())
	require.EqualValues(t, v.Hash(), whole.Hash())
}

// A transfer can continue with another node's snapshot, so the bytes must depend on the
// state alone. They must not depend on how a node reached it: by all entries, by a
// snapshot and the rest, or by several snapshots.
func TestSnapshotBytesAreOfTheStateOnly(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		one, other := NewStore(), NewStore()
		var ids []uint64
		clock := int64(1000)
		entry := func(commands ...Command) []Result {
			applyAt(t, other, clock, commands...)
			return applyAt(t, one, clock, commands...)
		}
		for range rapid.IntRange(1, 40).Draw(rt, "steps") {
			clock += rapid.Int64Range(0, 20).Draw(rt, "clock")
			switch rapid.IntRange(0, 5).Draw(rt, "action") {
			case 0:
				other = restored(t, other)
			case 1:
				other.View() // makes the tree shared
			case 2:
				ids = append(ids, entry(Command{Kind: KindOpenSession, SessionTTL: rapid.Int64Range(0, 200).Draw(rt, "ttl")})[0].SessionID)
			case 3:
				large := bytes.Repeat([]byte{'x'}, snapshotBatchSize/3)
				entry(Command{Kind: KindPut, Key: fewKeys.Draw(rt, "key"), Value: large})
			default:
				commands := rapid.SliceOfN(fewCommands, 1, 5).Draw(rt, "commands")
				if len(ids) > 0 {
					sequence := uint64(rapid.IntRange(1, 20).Draw(rt, "sequence"))
					commands[0] = inSession(commands[0], rapid.SampledFrom(ids).Draw(rt, "session"), sequence, rapid.Uint64Range(0, sequence).Draw(rt, "acknowledged"))
				}
				entry(commands...)
			}
			if rapid.Bool().Draw(rt, "membership") {
				m := &kvv1.Membership{ClusterId: 1, Voters: []uint64{1, rapid.Uint64Range(2, 9).Draw(rt, "voter")}}
				for _, s := range []*Store{one, other} {
					s.SetMembership(s.State().Index+1, 3, m)
				}
			}
			require.True(rt, bytes.Equal(snapshotOf(t, one.View()), snapshotOf(t, other.View())), "the snapshots of index %d differ", one.State().Index)
		}
	})
}
