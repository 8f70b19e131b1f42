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

// commandToProto converts a command to the generated type.
func commandToProto(c *Command) *kvv1.Command {
	m := &kvv1.Command{
		Kind: kvv1.CommandKind(c.Kind), Key: c.Key, Value: c.Value, Expect: c.Expect, ExpectAbsent: c.ExpectAbsent,
		SessionId: c.SessionID, SessionSequence: c.SessionSequence,
	}
	for i := range c.Steps {
		m.Steps = append(m.Steps, commandToProto(&c.Steps[i]))
	}
	return m
}

func cloneCommand(c *Command) Command {
	d := *c
	d.Key = bytes.Clone(c.Key)
	d.Value = bytes.Clone(c.Value)
	d.Expect = bytes.Clone(c.Expect)
	d.Steps = nil
	for i := range c.Steps {
		d.Steps = append(d.Steps, cloneCommand(&c.Steps[i]))
	}
	return d
}

var (
	arbitraryBytes = rapid.SliceOfN(rapid.Byte(), 0, 200)
	arbitraryStep  = rapid.Custom(func(t *rapid.T) Command {
		return Command{
			Kind:         rapid.SampledFrom([]Kind{KindPut, KindDelete, KindCompareAndSwap, KindGet}).Draw(t, "kind"),
			Key:          arbitraryBytes.Draw(t, "key"),
			Value:        arbitraryBytes.Draw(t, "value"),
			Expect:       arbitraryBytes.Draw(t, "expect"),
			ExpectAbsent: rapid.Bool().Draw(t, "absent"),
		}
	})
	arbitraryCommand = rapid.Custom(func(t *rapid.T) Command {
		c := arbitraryStep.Draw(t, "command")
		if c.Kind == KindGet {
			c.Kind = KindBatch
			c.Steps = rapid.SliceOfN(arbitraryStep, 0, 5).Draw(t, "steps")
		}
		c.SessionID = rapid.Uint64().Draw(t, "session")
		c.SessionSequence = rapid.Uint64().Draw(t, "sequence")
		return c
	})
)

func encodeEntry(elapsed int64, commands ...Command) []byte {
	data := AppendHeader(nil, elapsed)
	for i := range commands {
		data = AppendCommand(data, &commands[i])
	}
	return data
}

// The hand-written codec is compatible with the generated one in both directions.
func TestEntryCodecMatchesProtobuf(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		elapsed := rapid.Int64().Draw(t, "elapsed")
		commands := rapid.SliceOfN(arbitraryCommand, 0, 4).Draw(t, "commands")
		data := encodeEntry(elapsed, commands...)

		want := &kvv1.Entry{Header: &kvv1.EntryHeader{Format: entryFormat, ElapsedNanos: uint64(elapsed)}}
		size := HeaderSize
		for i := range commands {
			want.Commands = append(want.Commands, commandToProto(&commands[i]))
			size += CommandSize(&commands[i])
		}
		require.Equal(t, size, len(data), "HeaderSize and CommandSize must add up to the encoded size")
		var got kvv1.Entry
		require.NoError(t, proto.Unmarshal(data, &got), "generated decoder")
		diff := cmp.Diff(want, &got, protocmp.Transform())
		require.Equal(t, "", diff, "the generated decoder reads a different entry")
		generated, err := proto.MarshalOptions{Deterministic: true}.Marshal(want)
		require.NoError(t, err)
		if elapsed != 0 && !bytes.Equal(data, generated) {
			t.Fatalf("bytes differ from proto.Marshal:\n%x\n%x", data, generated)
		}

		var decoded []Command
		for _, input := range [][]byte{data, generated} {
			decoded = decoded[:0]
			got, err := decodeEntry(new(entryDecoder), input, func(c *Command) {
				decoded = append(decoded, cloneCommand(c))
			})
			require.NoError(t, err)
			require.Equal(t, elapsed, got)
			diff := cmp.Diff(commands, decoded, cmpopts.EquateEmpty())
			require.Equal(t, "", diff, "decoded commands")
		}
	})
}

// decodeEntry calls visit for each command of an entry. The command is only valid during the call.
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

func TestDecodeEntryRejectsMalformedInput(t *testing.T) {
	header := AppendHeader(nil, 0)
	put := Command{Kind: KindPut, Key: []byte("k")}
	newer := bytes.Clone(header)
	newer[3] = chunkEntryFormat + 1
	old := proto.Clone(&kvv1.Entry{Header: &kvv1.EntryHeader{ElapsedNanos: 1}})
	noFormat, err := proto.Marshal(old)
	require.NoError(t, err)
	for name, c := range map[string]struct {
		data []byte
		want string
	}{
		"empty":                 {nil, "malformed"},
		"no header":             {AppendCommand(nil, &put), "malformed"},
		"truncated header":      {header[:HeaderSize-1], "malformed"},
		"newer format":          {newer, "unknown format version"},
		"no format":             {noFormat, "unknown format version"},
		"two headers":           {slices.Concat(header, header), "malformed"},
		"unknown header field":  {[]byte{tagEntryHeader, 2, 3 << 3, 1}, "malformed"},
		"unknown command field": {slices.Concat(header, []byte{tagEntryCommand, 2, 11 << 3, 1}), "malformed"},
		"truncated command":     {encodeEntry(0, put)[:HeaderSize+3], "malformed"},
		"no kind":               {encodeEntry(0, Command{Key: []byte("k")}), "malformed"},
		"unknown kind":          {encodeEntry(0, Command{Kind: 9}), "malformed"},
		"get outside a batch":   {encodeEntry(0, Command{Kind: KindGet}), "malformed"},
		"put with steps":        {encodeEntry(0, Command{Kind: KindPut, Steps: []Command{put}}), "malformed"},
		"nested batch":          {encodeEntry(0, batch(batch())), "malformed"},
		"session in a batch":    {encodeEntry(0, batch(Command{Kind: KindOpenSession})), "malformed"},
		"step with steps":       {encodeEntry(0, batch(Command{Kind: KindPut, Steps: []Command{put}})), "malformed"},
		"length beyond data":    {append(bytes.Clone(header), tagEntryCommand, 0xff, 0xff, 0xff, 0xff, 0x7f), "malformed"},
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

// Decoding does not allocate, not even for batches.
func TestDecodeEntryAllocations(t *testing.T) {
	steps := make([]Command, 10)
	for i := range steps {
		steps[i] = Command{Kind: KindPut, Key: []byte("key"), Value: []byte("value")}
	}
	data := encodeEntry(0, slices.Concat(steps, []Command{{Kind: KindBatch, Steps: steps}})...)
	var d entryDecoder
	n := testing.AllocsPerRun(100, func() {
		if _, err := decodeEntry(&d, data, func(*Command) {}); err != nil {
			t.Fatal(err)
		}
	})
	require.Zero(t, n, "allocations per entry")
}

// Every entry that the hand-written decoder accepts means the same to the generated one. Arbitrary
// input causes neither a panic nor a huge allocation.
func FuzzDecodeEntry(f *testing.F) {
	put := Command{Kind: KindPut, Key: []byte("key"), Value: []byte("value"), SessionID: 1, SessionSequence: 300}
	f.Add(encodeEntry(4, put))
	f.Add(encodeEntry(0, put, batch(put, Command{Kind: KindGet, Key: []byte("g")}, Command{Kind: KindDelete})))
	f.Add(encodeEntry(0, Command{Kind: KindCompareAndSwap, Key: []byte("k"), ExpectAbsent: true}))
	f.Add(append(AppendHeader(nil, 0), tagEntryCommand, 0xff, 0xff, 0xff, 0xff, 0x7f))
	f.Add([]byte{tagEntryHeader, 0})
	f.Fuzz(func(t *testing.T, data []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		var got []*kvv1.Command
		elapsed, err := decodeEntry(new(entryDecoder), data, func(c *Command) {
			got = append(got, commandToProto(new(cloneCommand(c))))
		})
		runtime.ReadMemStats(&after)
		if allocated := after.TotalAlloc - before.TotalAlloc; allocated > 1<<20+1000*uint64(len(data)) {
			t.Fatalf("%d bytes allocated for an entry of %d bytes", allocated, len(data))
		}
		if err != nil {
			return
		}
		var want kvv1.Entry
		require.NoError(t, proto.Unmarshal(data, &want), "accepted an entry that the generated decoder rejects")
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

// peekKeys returns the keys of the upcoming single-key commands and stops at anything else.
func TestPeekKeys(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		commands := rapid.SliceOfN(commandGen, 0, 2*prefetchWindow).Draw(t, "commands")
		data := encodeEntry(0, commands...)
		if rapid.Bool().Draw(t, "truncate") {
			data = data[:rapid.IntRange(HeaderSize, len(data)).Draw(t, "length")]
		}
		var d entryDecoder
		require.NoError(t, d.reset(data))
		keys := d.peekKeys(make([][]byte, 0, prefetchWindow))
		for i, key := range keys {
			require.True(t, bytes.Equal(key, commands[i].Key))
		}
		singleKeyCommands := 0
		for singleKeyCommands < min(prefetchWindow, len(commands)) && commands[singleKeyCommands].Kind != KindBatch {
			singleKeyCommands++
		}
		if len(data) == len(encodeEntry(0, commands...)) && len(keys) != singleKeyCommands {
			t.Fatalf("got %d keys, want %d", len(keys), singleKeyCommands)
		}
	})
}
