package experiment

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestAttemptTimeoutMustExceedRoundTrip(t *testing.T) {
	_, err := expandWith(t, "failover", "link-delay=125ms", "attempt-timeout=200ms")
	require.ErrorContains(t, err, "attempt-timeout=200ms must exceed the round trip of 250ms")
	_, err = expandWith(t, "failover", "link-delay=50ms", "client-delay=50ms", "attempt-timeout=200ms")
	require.ErrorContains(t, err, "200ms that a put takes with client-delay=50ms and link-delay=50ms")
	_, err = expandWith(t, "failover", "link-delay=125ms", "attempt-timeout=300ms")
	assert.NoError(t, err)
}
