package results

import (
	"raftlab/bench/internal/results/param"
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
	param.BatchSize.Name:  {Effect: "batching is off", Remedy: "use batch-count to limit the number of writes"},
	param.AppendSize.Name: {Effect: "each append has one entry", Remedy: "try several times the value-size"},
	param.InflightBytes.Name: {
		Effect: "pipelining is off", Remedy: "use inflight-messages to limit the number of appends",
	},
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
	values, hasValues := param.ValueSize.Lookup(v.Config)
	limit, _ := v.Field(key).Number()
	return hasValues && limit > 0 && limit <= float64(values.Min())
}
