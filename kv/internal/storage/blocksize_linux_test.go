package storage

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"
)

func TestBlockSizeOfVirtiofs(t *testing.T) {
	assert.EqualValues(t, 4<<10, blockSize(&unix.Statfs_t{Bsize: 1 << 20, Frsize: 4 << 10}))
}
