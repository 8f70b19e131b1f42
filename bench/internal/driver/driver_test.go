package driver

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestValidateEndpoints(t *testing.T) {
	const secret = "hunter2"
	d := &Driver{
		Name:            "mystore",
		Schemes:         []string{"http", "https"},
		CredentialsHint: "set STORE_PASSWORD",
	}
	require.NoError(t, d.ValidateEndpoints([]string{"a:1", "http://b:2", "https://[::1]:3/"}))
	require.ErrorContains(t, d.ValidateEndpoints([]string{"tls://a:1"}), "http://host:port or https://host:port")
	require.ErrorContains(t, d.ValidateEndpoints([]string{"://a:1"}), "is not host:port")
	require.ErrorContains(t, d.ValidateEndpoints([]string{"http://a"}), "is not host:port")
	require.ErrorContains(t, new(Driver).ValidateEndpoints([]string{"http://a:1"}), "is not host:port")
	for _, endpoints := range [][]string{
		{secret + "@a:1"},
		{"a:1", "https://root:" + secret + "@b:2"},
		{"root:" + secret, "rest@a:1"},
		{"http://a:1/?token=" + secret},
	} {
		err := d.ValidateEndpoints(endpoints)
		require.ErrorContains(t, err, "set STORE_PASSWORD")
		assert.NotContains(t, err.Error(), secret)
	}
}
