package setting_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/kv/setting"
)

func TestZeroIsRelaxedOnlyIfItIsALimit(t *testing.T) {
	var config struct {
		Window setting.Size `setting:"window" nonzero:"32MiB"`
		Buffer setting.Size `setting:"buffer" default:"4MiB"`
	}
	window, _ := setting.Lookup(&config, "window")
	buffer, _ := setting.Lookup(&config, "buffer")
	assert.Equal(t, "32MiB", window.Relaxed(4))
	assert.Empty(t, window.Relaxed(0.25))
	assert.Empty(t, buffer.Relaxed(4))

	config.Window = 1 << 20
	assert.Equal(t, "4MiB", window.Relaxed(4))
}
