package results

import (
	"raftlab/bench/internal/load"
	"raftlab/kv/setting"
)

// ByteLimit describes a limit in bytes that always admits one write, so that all its values up to the size
// of a write act alike. Other systems often count entries instead, which makes such values a likely mistake.
type ByteLimit struct {
	// Effect is a clause that says what happens if every write exceeds the limit.
	Effect string
	// Remedy is a clause that says what to set instead.
	Remedy string
}

var byteLimits = map[string]ByteLimit{
	"batch-size":     {Effect: "batching is off", Remedy: "use batch-count to limit the number of writes"},
	"append-size":    {Effect: "each append has one entry", Remedy: "try several times the value-size"},
	"inflight-bytes": {Effect: "pipelining is off", Remedy: "use inflight-messages to limit the number of appends"},
}

// LookupByteLimit describes the setting with a key such as batch-size or batch-size@1, if it is a [ByteLimit].
func LookupByteLimit(key string) (ByteLimit, bool) {
	limit, ok := byteLimits[setting.NameOf(key)]
	return limit, ok
}

// EveryWriteExceeds reports whether a setting is a [ByteLimit] that even the variant's smallest values fill.
// It does not check that the load writes.
func (v *Variant) EveryWriteExceeds(key string) bool {
	if _, ok := LookupByteLimit(key); !ok {
		return false
	}
	var values load.SizeMix
	if err := values.UnmarshalText([]byte(v.Setting("value-size"))); err != nil {
		return false
	}
	limit, err := setting.ParseSize(v.Setting(key))
	return err == nil && limit > 0 && limit <= values.Min()
}
