package kv

import (
	"slices"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Like the session limits, these constants must be the same on all nodes.
const (
	// resultOverhead is the memory that a cached result needs in addition to its value, in bytes. Its
	// encoding in a snapshot is smaller.
	resultOverhead = 112

	// maxCachedValueBytes limits the combined size of the values in a cached result. A larger result
	// is cached without its values.
	maxCachedValueBytes = 4 << 10
)

// A cachedResult is the result of a command that a session retains in case the client retries the
// command.
type cachedResult struct {
	sequence uint64
	size     int                // see accountedSize
	result   *kvv1.StoredResult // immutable
}

func newCachedResult(sequence uint64, result *kvv1.StoredResult) cachedResult {
	return cachedResult{sequence: sequence, size: accountedSize(result), result: result}
}

// accountedSize returns the number of bytes that a result counts against the session limits. It is
// the same on every node, including one that restored the result from a snapshot.
func accountedSize(m *kvv1.StoredResult) int {
	size := resultOverhead + len(m.GetValue())
	for _, step := range m.GetSteps() {
		size += accountedSize(step)
	}
	return size
}

// toStored returns a copy of r for a session to cache. The copy omits large values and shares no
// memory with the store, which may overwrite values in place.
func (r *Result) toStored() *kvv1.StoredResult {
	valueBytes := len(r.Value)
	for i := range r.Steps {
		valueBytes += len(r.Steps[i].Value)
	}
	return r.toProto(valueBytes <= maxCachedValueBytes)
}

func (r *Result) toProto(withValues bool) *kvv1.StoredResult {
	m := &kvv1.StoredResult{
		Revision:       r.Revision,
		Index:          r.Index,
		Version:        r.Version,
		CreateRevision: r.CreateRevision,
		ModRevision:    r.ModRevision,
		Found:          r.Found,
		Succeeded:      r.Succeeded,
		ValueOmitted:   r.ValueOmitted,
	}
	if withValues {
		m.Value = slices.Clone(r.Value)
	} else if r.Value != nil {
		m.ValueOmitted = true
	}
	for i := range r.Steps {
		m.Steps = append(m.Steps, r.Steps[i].toProto(withValues))
	}
	return m
}

func resultFromProto(m *kvv1.StoredResult) Result {
	r := Result{
		Revision:       m.GetRevision(),
		Index:          m.GetIndex(),
		Version:        m.GetVersion(),
		CreateRevision: m.GetCreateRevision(),
		ModRevision:    m.GetModRevision(),
		Value:          m.GetValue(),
		Found:          m.GetFound(),
		Succeeded:      m.GetSucceeded(),
		ValueOmitted:   m.GetValueOmitted(),
	}
	if steps := m.GetSteps(); len(steps) > 0 {
		r.Steps = make([]Result, len(steps))
		for i := range steps {
			r.Steps[i] = resultFromProto(steps[i])
		}
	}
	return r
}
