package phrase

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSetting(t *testing.T) {
	assert.Equal(t, "unlimited", SettingValue("link-bandwidth", "0"))
	assert.Equal(t, "closed loop", SettingValue("rate", "0"))
	assert.Equal(t, "0", SettingValue("clients", "0"))
	assert.Equal(t, "value-size=256B", Setting("value-size", "256"))
	assert.Equal(t, "rate=0 (closed loop)", Setting("rate", "0"))
}

func TestClients(t *testing.T) {
	assert.Equal(t, "1 client", Clients("1"))
	assert.Equal(t, "clients=auto", Clients("auto"))
}
