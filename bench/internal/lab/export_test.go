package lab

import (
	"testing"
	"time"
)

// SetWarmupInterval shortens steady-state detection for the duration of a test.
func SetWarmupInterval(t *testing.T, interval time.Duration) {
	original := warmupInterval
	t.Cleanup(func() { warmupInterval = original })
	warmupInterval = interval
}
