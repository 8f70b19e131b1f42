package eventscript

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestIsAboutCatchUp(t *testing.T) {
	for want, scripts := range map[bool][]string{
		true: {
			"join at 1s",
			"partition leader from follower at 1s for 1s",
			"partition 3 from 1 at 1s for 1s; partition 2 from 3 at 1s for 1s",
			"reconnect at 1s",
			"kill follower at 1s; restart killed at 2s",
			"kill 2 at 1s; restart killed at 2s; pause 3 at 3s for 1s",
			"partition 3 at 1s for 2s; stall-disk 3 at 2s for 2s",
			"kill 3 at 1s; join at 1s",
		},
		false: {
			"none",
			"partition follower from follower at 1s for 1s",
			"partition 1 from 2 at 1s for 1s; partition 1 from 3 at 1s for 1s",
			"transfer-leadership at 1s; partition follower at 2s for 1s",
			"kill follower at 1s",
			"slow follower by 1ms at 1s for 1s",
			"kill leader at 1s; restart killed at 2s",
			"join at 1s; pause leader at 2s for 1s",
			"partition 1 at 1s for 1s",
			"transfer-leadership at 1s; partition 2 at 2s for 1s",
			"kill follower at 1s; partition follower at 2s for 1s",
			"kill follower at 1s; reconnect at 2s",
		},
	} {
		for _, text := range scripts {
			script, err := Parse(text)
			require.NoError(t, err)
			assert.Equal(t, want, script.IsAboutCatchUp(3), text)
		}
	}
}
