package raftbench

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// The log takes 85% of the follower's disk, and its snapshots another 20%. The planned window ends before the first.
func TestWindowWaitsForTheSnapshotsOfASlowFollower(t *testing.T) {
	testutil.SkipIfShort(t)
	testutil.SkipIfRace(t, "it simulates a minute")
	args := strings.Fields("run --topology simulated --cores 0 --storage wal --value-size 32KiB --keys 100 --rate 26 " +
		"--arrivals even --snapshot-threshold-size 14MiB --disk-bandwidth@3 1MB/s --seed 1 --out " + newRunPath(t))
	_, stdout, stderr := raftbench(t.Context(), args...)
	assert.Regexp(t, `node 3 .* behind the leader`, unwrap(stdout), stderr)
}
