package param

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestSettingsHaveTypedValues(t *testing.T) {
	values := map[string]string{"clients": "auto", "link-delay": "1ms", "link-delay@2+3": "5ms", "read-ratio": "0"}

	assert.Equal(t, time.Millisecond, LinkDelay.Of(values))
	assert.Equal(t, time.Millisecond, LinkDelay.OfNode(values, 1))
	assert.Equal(t, 5*time.Millisecond, LinkDelay.OfNode(values, 3))
	_, ok := Clients.Lookup(values)
	assert.False(t, ok, "a word is no count")
	_, ok = ReadRatio.Lookup(values)
	assert.True(t, ok, "0 is a value")
	_, ok = ScanRatio.Lookup(values)
	assert.False(t, ok, "it is not recorded")
}

func TestStylesOfAField(t *testing.T) {
	for _, tt := range []struct {
		field                       Field
		cell, flag, label, sentence string
	}{
		{field: Clients.With("1"), cell: "1", flag: "clients=1", label: "1 client", sentence: "1 client"},
		{field: Clients.With("auto"), cell: "auto", flag: "clients=auto", label: "clients=auto", sentence: "clients=auto"},
		{
			field: ValueSize.With("256"), cell: "256 B", flag: "value-size=256B",
			label: "256 B values", sentence: "256 B values",
		},
		{field: LinkDelay.With("1ms"), cell: "1ms", flag: "link-delay=1ms", label: "link-delay=1ms", sentence: "2 ms RTT"},
		{field: DiskDelay.With("0s"), cell: "0s", flag: "disk-delay=0s", label: "disk-delay=0s", sentence: "disk-delay=0s"},
		{
			field: LinkBandwidth.With("0"), cell: "unlimited", flag: "link-bandwidth=0 (unlimited)",
			label: "link-bandwidth=0 (unlimited)", sentence: "unlimited links",
		},
		{field: TargetRaftkv, cell: "raftkv", flag: "target=raftkv", label: "raftkv", sentence: "raftkv"},
	} {
		assert.Equal(t, tt.cell, tt.field.Cell())
		assert.Equal(t, tt.flag, tt.field.Flag())
		assert.Equal(t, tt.label, tt.field.Label())
		assert.Equal(t, tt.sentence, tt.field.Sentence())
	}
}

func TestStylesOfAKey(t *testing.T) {
	values := map[string]string{"clients": "8", "link-delay": "1ms", "storage": "wal", "events": "join at 1s", "op": ""}
	key := Select(values, "storage", "op", "link-delay", "clients")

	assert.Equal(t, "storage=wal link-delay=1ms clients=8", key.Flags())
	assert.Equal(t, "storage=wal, link-delay=1ms, 8 clients", key.Label())
	assert.Equal(t, "storage=wal, 2 ms RTT, 8 clients", key.Sentence())
	assert.Equal(t, `clients=8 events="join at 1s" storage=wal`, Sorted(values).Without("link-delay").Flags())
}

func TestOnlySetting(t *testing.T) {
	small, large := Key{AppendSize.With("305")}, Key{AppendSize.With("1MiB")}

	assert.Equal(t, "append-size", OnlySetting([]Key{small, large}))
	assert.Equal(t, "305B", small.Values())
	assert.Empty(t, OnlySetting([]Key{small, {StorageWAL}}))
	assert.Empty(t, OnlySetting([]Key{small, append(large, StorageWAL)}))
	assert.Empty(t, OnlySetting([]Key{small, nil}))
}

func TestMean(t *testing.T) {
	for value, want := range map[string]float64{
		"16": 16, "0.5": 0.5, "1KiB": 1024, "2MB/s": 2e6, "10ms": 0.01, "100-300": 200, "100:3+500:1": 200, "auto": 0,
	} {
		assert.InDelta(t, want, Field{Value: value}.Mean(), 1e-9, value)
	}
}

func TestNamesRejectsUnknownSetting(t *testing.T) {
	assert.Equal(t, []string{"op", "clients"}, Names("op", "clients"))
	assert.PanicsWithValue(t, `param: no setting has the name "client"`, func() { Names("op", "client") })
}
