package study

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestTimeLeftFollowsTheRunningTrial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock{began: time.Now(), planned: 10 * time.Second, cost: 10 * time.Second}
		time.Sleep(3 * time.Second)
		assert.Equal(t, 7*time.Second, c.remaining())
		c.advance(time.Second)
		assert.Equal(t, 27*time.Second, c.remaining())
		time.Sleep(time.Second)
		assert.Equal(t, 26*time.Second, c.remaining())
	})
}
