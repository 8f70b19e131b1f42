package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

// A limit is never rounded up to a size that exceeds it.
func TestFormatMaxSize(t *testing.T) {
	assert.Equal(t, "3.99 MiB", maxSize(4<<20-200))
	assert.Equal(t, "63.8 KiB", maxSize(64<<10-200))
	assert.Equal(t, "312 B", maxSize(312))
}
