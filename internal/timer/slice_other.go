//go:build !linux

package timer

// ShortenTimeSlices does nothing where the kernel has no such setting.
func ShortenTimeSlices() (restore func()) { return func() {} }

// WithDefaultTimeSlice calls f.
func WithDefaultTimeSlice(f func() error) error { return f() }
