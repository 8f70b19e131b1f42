//go:build !linux

package timer

import (
	"os"
	"time"
)

func newFile() (*os.File, func(time.Duration) error) { return nil, nil }
