package profile

import (
	"bytes"

	pprof "github.com/google/pprof/profile"
)

// subtract returns the samples that a cumulative profile has gained between two snapshots. pprof
// shows their sampleType by default.
func subtract(last, first []byte, sampleType string) ([]byte, error) {
	before, err := pprof.ParseData(first)
	if err != nil {
		return nil, err
	}
	after, err := pprof.ParseData(last)
	if err != nil {
		return nil, err
	}
	before.Scale(-1)
	// The first profile's mappings prevail. Those of an empty one are not marked as symbolized, so pprof
	// would look for the binary, which may be gone.
	delta, err := pprof.Merge([]*pprof.Profile{after, before})
	if err != nil {
		return nil, err
	}
	delta.DefaultSampleType = sampleType
	delta.TimeNanos = before.TimeNanos
	delta.DurationNanos = after.TimeNanos - before.TimeNanos

	var data bytes.Buffer
	err = delta.Write(&data)
	return data.Bytes(), err
}
