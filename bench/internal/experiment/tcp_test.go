package experiment

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestOnlyEqualFollowersTrailByChance(t *testing.T) {
	for settings, want := range map[string]bool{
		"link-loss=0":                        false,
		"link-loss=0.01":                     true,
		"link-loss=0.01 link-delay@2=80ms":   true,
		"link-loss=0.01 link-delay@3=80ms":   false,
		"link-loss=0.01 link-loss@3=0.02":    false,
		"link-loss=0.01 grpc-window@3=64KiB": false,
		"link-loss@3=0.01":                   false,
	} {
		s := DefaultSettings(NewRegistry())
		for field := range strings.FieldsSeq("link-delay=50ms " + settings) {
			key, value, _ := strings.Cut(field, "=")
			require.NoError(t, s.Set(key, value))
		}
		assert.Equal(t, want, s.TrailsByChance(3), settings)
	}
}
