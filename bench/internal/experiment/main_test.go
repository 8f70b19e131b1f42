package experiment

import (
	"testing"

	"raftlab/internal/testutil"
)

func TestMain(m *testing.M) {
	testutil.CollectGarbageRarely()
	m.Run()
}
