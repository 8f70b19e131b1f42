//go:build !linux

package timer

import (
	"os"
	"time"
)

// newTimerFD returns nil, because only Linux has timerfd.
func newTimerFD() (*os.File, func(time.Duration) error) { return nil, nil }
