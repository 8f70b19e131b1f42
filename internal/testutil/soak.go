package testutil

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
)

// Only this file reads these variables, which the package comment describes. make soak runs the
// packages whose tests call one of its exported functions, so it has to know their names.
const (
	soakVariable = "RAFTLAB_SOAK"
	seedVariable = "RAFTLAB_SEED"
)

// IsSoak reports whether the test is part of a soak. If the test fails, it logs the command that
// repeats it.
func IsSoak(t testing.TB) bool {
	t.Helper()
	if !readSoak(t) {
		return false
	}
	logCommandOnFailure(t, soakVariable+"=1")
	return true
}

// SoakSize returns soak if [IsSoak] is true, and usual otherwise.
func SoakSize[Size any](t testing.TB, usual, soak Size) Size {
	t.Helper()
	if IsSoak(t) {
		return soak
	}
	return usual
}

// SkipUnlessSoak skips a test that is too slow for CI, unless [IsSoak] is true.
func SkipUnlessSoak(t testing.TB) {
	t.Helper()
	if !IsSoak(t) {
		t.Skipf("skipped because it is too slow for CI; set %s=1 to run it, as make soak does", soakVariable)
	}
}

// ForSeeds runs f in a subtest for each seed, which is named after it. The seeds are the fixed ones,
// or soakCount consecutive ones in a soak, or else only that of RAFTLAB_SEED. Without any, the test
// is skipped. A subtest that fails logs the command that repeats it alone.
//
// The result is true if all fixed seeds ran and none has failed. Only then can a test expect that
// they have reached its rare cases.
func ForSeeds(t *testing.T, fixed []uint64, soakCount int, f func(t *testing.T, seed uint64)) bool {
	t.Helper()
	seeds := fixed
	first, isGiven := readSeed(t)
	isSoak := readSoak(t)
	switch {
	case isSoak:
		seeds = SeedsFrom(first, soakCount)
		logCommandOnFailure(t, fmt.Sprintf("%s=1 %s=%d", soakVariable, seedVariable, first)) // for checks across seeds
	case isGiven:
		seeds = []uint64{first}
	case len(fixed) == 0:
		SkipUnlessSoak(t)
	}

	var completed atomic.Int64 // -run may select fewer, and a subtest may skip itself
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			logCommandOnFailure(t, fmt.Sprintf("%s=%d", seedVariable, seed))
			f(t, seed)
			completed.Add(1)
		})
	}
	return !isSoak && !isGiven && int(completed.Load()) == len(fixed) && !t.Failed()
}

// SeedsFrom returns count consecutive seeds.
func SeedsFrom(first uint64, count int) []uint64 {
	seeds := make([]uint64, count)
	for i := range seeds {
		seeds[i] = first + uint64(i)
	}
	return seeds
}

func readSoak(t testing.TB) bool {
	t.Helper()
	text := os.Getenv(soakVariable)
	require.Contains(t, []string{"", "0", "1"}, text, "%s must be 0 or 1", soakVariable)
	return text == "1"
}

// readSeed returns the seed that the environment gives, or else a random one.
func readSeed(t testing.TB) (seed uint64, isGiven bool) {
	t.Helper()
	text := os.Getenv(seedVariable)
	if text == "" {
		return uint64(rand.Uint32()), false //nolint:gosec // not used for security
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	require.NoError(t, err, "%s must be a nonnegative integer", seedVariable)
	return seed, true
}
