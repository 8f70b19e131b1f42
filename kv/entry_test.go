package kv

import (
	"bytes"
	"runtime"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/testing/protocmp"
	"pgregory.net/rapid"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// toProto converts a command to the generated type.
func toProto(c *Command) *kvv1.Command {
	m := &kvv1.Command{
		Kind: kvv1.CommandKind(c.Kind), Key: c.Key, Value: c.Value, Expect: c.Expect, ExpectAbsent: c.ExpectAbsent,
		SessionId: c.SessionID, SessionSequence: c.SessionSequence,
	}
	for i := range c.Steps {
		m.Steps = append(m.Steps, toProto(&c.Steps[i]))
	}
	return m
}

func clone(c *Command) Command {
	d := *c
	d.Key, d.Value, d.Expect = bytes.Clone(c.Key), bytes.Clone(c.Value), bytes.Clone(c.Expect)
	d.Steps = nil
	for i := range c.Steps {
		d.Steps = append(d.Steps, clone(&c.Steps[i]))
	}
	return d
}

var (
	anyBytes = rapid.SliceOfN(rapid.Byte(), 0, 200)
	anyStep  = rapid.Custom(func(t *rapid.T) Command {
		return Command{
			Kind: rapid.SampledFrom([]Kind{KindPut, KindDelete, KindCompareAndSwap, KindGet}).Draw(t, "kind"),
			Key:  anyBytes.Draw(t, "key"), Value: anyBytes.Draw(t, "value"), Expect: anyBytes.Draw(t, "expect"),
			ExpectAbsent: rapid.Bool().Draw(t, "absent"),
		}
	})
	anyCommand = rapid.Custom(func(t *rapid.T) Command {
		c := anyStep.Draw(t, "command")
		if c.Kind == KindGet {
			c.Kind, c.Steps = KindBatch, rapid.SliceOfN(anyStep, 0, 5).Draw(t, "steps")
		}
		c.SessionID, c.SessionSequence = rapid.Uint64().Draw(t, "session"), rapid.Uint64().Draw(t, "sequence")
		return c
	})
)

func encode(elapsed int64, commands ...Command) []byte {
	data := AppendHeader(nil, elapsed)
	for i := range commands {
		data = AppendCommand(data, &commands[i])
	}
	return data
}

// The hand-written codec is compatible with the generated one in both directions.
func TestEntryIsProto(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		elapsed := rapid.Int64().Draw(t, "elapsed")
		commands := rapid.SliceOfN(anyCommand, 0, 4).Draw(t, "commands")
		data := encode(elapsed, commands...)

		want := &kvv1.Entry{Header: &kvv1.EntryHeader{Format: entryFormat, ElapsedNanos: uint64(elapsed)}}
		size := HeaderSize
		for i := range commands {
			want.Commands = append(want.Commands, toProto(&commands[i]))
			size += CommandSize(&commands[i])
		}
		require.Equal(t, size, len(data), "encoded %d bytes, sizes say %d", len(data), size)
		var got kvv1.Entry
		require.NoError(t, proto.Unmarshal(data, &got), "stock decoder")
		diff := cmp.Diff(want, &got, protocmp.Transform())
		require.Equal(t, "", diff, "stock decoder sees another entry:\n%s", diff)
		stock, err := proto.MarshalOptions{Deterministic: true}.Marshal(want)
		require.NoError(t, err)
		if elapsed != 0 && !bytes.Equal(data, stock) {
			t.Fatalf("bytes differ from proto.Marshal:\n%x\n%x", data, stock)
		}

		var decoded []Command
		for _, input := range [][]byte{data, stock} {
			decoded = decoded[:0]
			got, err := decodeEntry(new(entryDecoder), input, func(c *Command) { decoded = append(decoded, clone(c)) })
			require.NoError(t, err)
			require.Equal(t, elapsed, got)
			diff := cmp.Diff(commands, decoded, cmpopts.EquateEmpty())
			require.Equal(t, "", diff, "decoded commands:\n%s", diff)
		}
	})
}

// decodeEntry calls visit with each command of an entry. The command is valid during the
// call.
func decodeEntry(d *entryDecoder, data []byte, visit func(c *Command)) (elapsed int64, err error) {
	defer d.release()
	if err := d.reset(data); err != nil {
		return d.elapsed, err
	}
	for {
		c, err := d.next()
		if c == nil {
			return d.elapsed, err
		}
		visit(c)
	}
}

func TestDecodeEntryRefuses(t *testing.T) {
	header := AppendHeader(nil, 0)
	put := Command{Kind: KindPut, Key: []byte("k")}
	newer := bytes.Clone(header)
	newer[3] = entryFormat + 1
	old := proto.Clone(&kvv1.Entry{Header: &kvv1.EntryHeader{ElapsedNanos: 1}})
	noFormat, err := proto.Marshal(old)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"empty":              {nil, "malformed"},
		"no header":          {AppendCommand(nil, &put), "malformed"},
		"header cut short":   {header[:HeaderSize-1], "malformed"},
		"newer format":       {newer, "unknown format version"},
		"no format":          {noFormat, "unknown format version"},
		"two headers":        {slices.Concat(header, header), "malformed"},
		"unknown in header":  {[]byte{tagEntryHeader, 2, 3 << 3, 1}, "malformed"},
		"unknown in command": {slices.Concat(header, []byte{tagEntryCommand, 2, 11 << 3, 1}), "malformed"},
		"command cut short":  {encode(0, put)[:HeaderSize+3], "malformed"},
		"no kind":            {encode(0, Command{Key: []byte("k")}), "malformed"},
		"unknown kind":       {encode(0, Command{Kind: 9}), "malformed"},
		"get by itself":      {encode(0, Command{Kind: KindGet}), "malformed"},
		"put with steps":     {encode(0, Command{Kind: KindPut, Steps: []Command{put}}), "malformed"},
		"batch in a batch":   {encode(0, Command{Kind: KindBatch, Steps: []Command{{Kind: KindBatch}}}), "malformed"},
		"session in a batch": {encode(0, Command{Kind: KindBatch, Steps: []Command{{Kind: KindOpenSession}}}), "malformed"},
		"step with steps":    {encode(0, Command{Kind: KindBatch, Steps: []Command{{Kind: KindPut, Steps: []Command{put}}}}), "malformed"},
		"length beyond data": {append(bytes.Clone(header), tagEntryCommand, 0xff, 0xff, 0xff, 0xff, 0x7f), "malformed"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := decodeEntry(new(entryDecoder), c.data, func(*Command) {})
			require.ErrorContains(t, err, c.want)
			if len(c.data) > 0 {
				results, err := NewStore().Apply(1, 1, c.data, nil)
				require.ErrorContains(t, err, c.want)
				require.Empty(t, results)
			}
		})
	}
}

// Decoding allocates nothing, even for batches. The only allocation is the closure of the
// visitor.
func TestDecodeEntryAllocations(t *testing.T) {
	steps := make([]Command, 10)
	for i := range steps {
		steps[i] = Command{Kind: KindPut, Key: []byte("key"), Value: []byte("value")}
	}
	data := encode(0, slices.Concat(steps, []Command{{Kind: KindBatch, Steps: steps}})...)
	var d entryDecoder
	n := testing.AllocsPerRun(100, func() {
		if _, err := decodeEntry(&d, data, func(*Command) {}); err != nil {
			t.Fatal(err)
		}
	})
	require.EqualValues(t, 0, n, "%v allocations an entry, want 0", n)
}

// The generated decoder reads every accepted entry the same way. Arbitrary bytes cause
// neither panics nor huge allocations.
func FuzzDecodeEntry(f *testing.F) {
	put := Command{Kind: KindPut, Key: []byte("key"), Value: []byte("value"), SessionID: 1, SessionSequence: 300}
	f.Add(encode(4, put))
	f.Add(encode(0, put, Command{Kind: KindBatch, Steps: []Command{put, {Kind: KindGet, Key: []byte("g")}, {Kind: KindDelete}}}))
	f.Add(encode(0, Command{Kind: KindCompareAndSwap, Key: []byte("k"), ExpectAbsent: true}))
	f.Add(append(AppendHeader(nil, 0), tagEntryCommand, 0xff, 0xff, 0xff, 0xff, 0x7f))
	f.Add([]byte{tagEntryHeader, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		var got []*kvv1.Command
		elapsed, err := decodeEntry(new(entryDecoder), data, func(c *Command) { c2 := clone(c); got = append(got, toProto(&c2)) })
		runtime.ReadMemStats(&after)
		if spent := after.TotalAlloc - before.TotalAlloc; spent > 1<<20+1000*uint64(len(data)) {
			t.Fatalf("%d bytes allocated for an entry of %d", spent, len(data))
		}
		if err != nil {
			return
		}
		var want kvv1.Entry
		require.NoError(t, proto.Unmarshal(data, &want), "accepted what the stock decoder refuses")
		discardUnknown(&want)
		require.Equal(t, int64(want.GetHeader().GetElapsedNanos()), elapsed)
		require.Equal(t, "", cmp.Diff(want.GetCommands(), got, protocmp.Transform(), cmpopts.EquateEmpty()))
	})
}

func discardUnknown(e *kvv1.Entry) {
	e.ProtoReflect().SetUnknown(nil)
	for _, c := range e.GetCommands() {
		c.ProtoReflect().SetUnknown(nil)
		for _, s := range c.GetSteps() {
			s.ProtoReflect().SetUnknown(nil)
		}
	}
}

// peekKeys returns the keys of the next plain commands, and stops at anything else.
func TestKeysAhead(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		commands := rapid.SliceOfN(fewCommands, 0, 2*prefetchWindow).Draw(t, "commands")
		data := encode(0, commands...)
		if rapid.Bool().Draw(t, "damaged") {
			data = data[:rapid.IntRange(HeaderSize, len(data)).Draw(t, "length")]
		}
		var d entryDecoder
		require.NoError(t, d.reset(data))
		keys := d.peekKeys(make([][]byte, 0, prefetchWindow))
		for i, key := range keys {
			require.True(t, bytes.Equal(key, commands[i].Key))
		}
		plain := 0
		for plain < min(prefetchWindow, len(commands)) && commands[plain].Kind != KindBatch {
			plain++
		}
		if len(data) == len(encode(0, commands...)) && len(keys) != plain {
			t.Fatalf("%d keys, %d plain commands come first", len(keys), plain)
		}
	})
}
