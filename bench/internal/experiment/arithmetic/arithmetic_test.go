package arithmetic_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/experiment"
	"raftlab/bench/internal/experiment/arithmetic"
	"raftlab/bench/internal/experiment/variant"
)

// specOf returns the defaults with settings such as "a=1 b=2".
func specOf(t *testing.T, settings string) *variant.Spec {
	t.Helper()
	s := experiment.DefaultSettings(experiment.NewRegistry())
	for field := range strings.FieldsSeq(settings) {
		key, value, _ := strings.Cut(field, "=")
		require.NoError(t, s.Set(key, value))
	}
	return s.Spec()
}

func TestOnlyEqualFollowersTrailByChance(t *testing.T) {
	for settings, want := range map[string]bool{
		"link-loss=0":                        false,
		"link-loss=0.01":                     true,
		"link-loss=0.01 link-delay@2=80ms":   true,
		"link-loss=0.01 link-delay@3=80ms":   false,
		"link-loss=0.01 link-loss@3=0.02":    false,
		"link-loss=0.01 grpc-window@3=64KiB": false,
		"link-loss=0.01 cores@3=1":           false,
		"link-loss@3=0.01":                   false,
	} {
		assert.Equal(t, want, arithmetic.TrailsByChance(specOf(t, "link-delay=50ms "+settings), 3), settings)
	}
}

func TestCatchUpFollowsTheSlowestDisk(t *testing.T) {
	s := specOf(t, "keys=10 value-size=1MB inflight-bytes=40MB storage=wal disk-bandwidth=4MB/s disk-bandwidth@3=2MB/s")
	assert.Equal(t, 5*time.Second, arithmetic.MaxSnapshotTime(s))
	assert.Equal(t, 20*time.Second, arithmetic.MaxFsyncTime(s))
}
