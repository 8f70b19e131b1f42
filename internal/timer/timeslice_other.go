//go:build !linux

package timer

// ShortenTimeSlices does nothing, because only Linux lets a process choose its time slice.
func ShortenTimeSlices() (restore func()) { return func() {} }

// WithDefaultTimeSlice calls f and returns its error.
func WithDefaultTimeSlice(f func() error) error { return f() }
