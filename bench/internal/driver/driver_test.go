package driver

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/bench/internal/results"
	"raftlab/bench/target"
)

func TestCheckEndpoints(t *testing.T) {
	const secret = "hunter2"
	system := &Driver{System: target.System{Name: "mystore", Schemes: []string{"http", "https"}, CredentialsHint: "set STORE_PASSWORD"}}
	require.NoError(t, system.ValidateEndpoints([]string{"a:1", "http://b:2", "https://[::1]:3/"}))
	require.ErrorContains(t, system.ValidateEndpoints([]string{"tls://a:1"}), "http://host:port or https://host:port")
	require.ErrorContains(t, system.ValidateEndpoints([]string{"://a:1"}), "is not host:port")
	require.ErrorContains(t, system.ValidateEndpoints([]string{"http://a"}), "is not host:port")
	require.ErrorContains(t, Lookup(results.TargetRaftkv).ValidateEndpoints([]string{"http://a:1"}), "is not host:port")
	for _, endpoints := range [][]string{
		{secret + "@a:1"},
		{"a:1", "https://root:" + secret + "@b:2"},
		{"root:" + secret, "rest@a:1"},
		{"http://a:1/?token=" + secret},
	} {
		err := system.ValidateEndpoints(endpoints)
		require.ErrorContains(t, err, "set STORE_PASSWORD")
		assert.NotContains(t, err.Error(), secret)
	}
}
