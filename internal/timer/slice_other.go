//go:build !linux

package timer

// ShortSlices does nothing where the kernel has no such setting.
func ShortSlices() (restore func()) { return func() {} }

// UsualSlice calls f.
func UsualSlice(f func() error) error { return f() }
