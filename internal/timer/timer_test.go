package timer

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestTimer(t *testing.T) {
	for _, precise := range []bool{true, false} {
		ctx, cancel := context.WithCancel(t.Context())
		timer := New(ctx, precise)
		const d = 1300 * time.Microsecond
		late := make([]time.Duration, 50)
		for i := range late {
			start := time.Now()
			require.NoError(t, timer.Wait(d))
			if late[i] = time.Since(start) - d; late[i] < 0 {
				t.Fatalf("precise %v: woke %v early", precise, -late[i])
			}
		}
		slices.Sort(late)
		t.Logf("precise %v: late by %v (median), %v (max)", precise, late[25], late[49])
		go cancel()
		for _, d := range []time.Duration{time.Hour, time.Hour, 0} {
			assert.ErrorIs(t, timer.Wait(d), context.Canceled, precise)
		}
		timer.Close()
	}
}

func TestPreciseTimerFollowsVirtualTime(t *testing.T) {
	assert.False(t, IsVirtual())
	synctest.Test(t, func(t *testing.T) {
		require.True(t, IsVirtual())
		timer := New(t.Context(), true)
		defer timer.Close()
		start := time.Now()
		require.NoError(t, timer.Wait(time.Second))
		assert.Equal(t, time.Second, time.Since(start))
	})
}

// BenchmarkWait measures how long a precise wait of 1 µs really takes.
func BenchmarkWait(b *testing.B) {
	timer := New(b.Context(), true)
	defer timer.Close()
	b.ReportAllocs()
	for b.Loop() {
		if err := timer.Wait(time.Microsecond); err != nil {
			b.Fatal(err)
		}
	}
}
