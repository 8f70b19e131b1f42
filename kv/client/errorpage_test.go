package client_test

import (
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/testutil"
	"raftlab/kv/client"
)

func TestErrorOmitsTheErrorPageOfAProxy(t *testing.T) {
	proxy := testutil.ErrorPageProxy(t, http.StatusBadGateway)
	c := newClientWithConfig(t, client.Config{Endpoints: []string{proxy}, RetryTimeout: -1})
	_, putErr := c.Put(t.Context(), []byte("k"), nil)
	_, statusErr := c.FirstStatus(t.Context())
	for _, err := range []error{putErr, statusErr} {
		require.ErrorContains(t, err, "502 (Bad Gateway)")
		assert.NotRegexp(t, "html|\n", err.Error())
	}
}
