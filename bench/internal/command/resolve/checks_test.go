package resolve

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestCheckEndpoints(t *testing.T) {
	require.NoError(t, checkEndpoints([]string{"a:1", "[::1]:3"}))
	for _, endpoint := range []string{"a", "http://a", "http://a:1"} {
		assert.ErrorContains(t, checkEndpoints([]string{endpoint}), "is not host:port", endpoint)
	}
	for _, list := range []string{"secret@a:1", "root:secret,rest@a:1", "a:1/?token=secret"} {
		err := checkEndpoints(strings.Split(list, ","))
		require.ErrorContains(t, err, "must not contain a user")
		assert.NotContains(t, err.Error(), "secret")
	}
}
