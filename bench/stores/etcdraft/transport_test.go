package etcdraft

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestMessageSizeLimit(t *testing.T) {
	const (
		manyPuts  = "--keys 10 --disk-delay 1ms -c 512 -d 50ms --max-message-size 32KiB "
		largePuts = "--keys 1 --disk-delay 20ms --disk-delay-p99 0 -c 1 -d 50ms --value-size 4MiB "
	)
	for settings, stall := range map[string]string{
		manyPuts + "--set MaxSizePerMsg=16KiB":    "",
		manyPuts + "--set MaxSizePerMsg=32KiB":    `set MaxSizePerMsg=16KiB.*larger than max \(3\d+ vs. 32768\)`,
		manyPuts + "--chunking raft":              "",
		manyPuts + "--chunking reactive":          "",
		largePuts:                                 `=4MiB; raise that limit.*larger than max \(\d+ vs. 4194304\)`,
		largePuts + "--chunking fragment":         "",
		largePuts + "--set grpc.MaxRecvMsgSize=0": "",
	} {
		t.Run(settings, func(t *testing.T) {
			if testing.Short() && settings != largePuts && settings != largePuts+"--chunking fragment" {
				t.Skip("together they take several seconds")
			}
			run := simulate(t, settings)
			if stall == "" {
				assert.Positive(t, run.metric(t, "ops/s"))
			} else {
				assert.Regexp(t, "replication stalls: .*"+stall, run.output)
			}
		})
	}
}

// A value of eight chunks and a bit takes nine round trips of 20 ms as unary RPCs, and one on a stream.
func TestChunksOverALink(t *testing.T) {
	skipIfShort(t)
	const load = "--keys 1 -c 1 --disk-delay 0 --link-delay 10ms --value-size 256KiB --grpc-window 8MiB -d 2s " +
		"--chunking fragment --chunk-size 32KiB "
	assert.Greater(t, simulate(t, load).metric(t, "ops/s"), 30.0)

	unary := simulate(t, load+"--peer-transport unary")
	assert.InEpsilon(t, 1/0.18, unary.metric(t, "ops/s"), 0.1)
	assert.InEpsilon(t, 20e6, unary.metric(t, "longest-rpc-ns"), 0.1)
	assert.Contains(t, unary.output, "Limits hit chunk-size")
	assert.Contains(t, string(unary.read(t, "report.html")), "replication: 9 chunks to node")
}

func TestWindowLimitsThroughput(t *testing.T) {
	run := simulate(t, "--keys 1 -c 1 --disk-delay 0 --link-delay 10ms --value-size 256KiB --grpc-window 64KiB -d 1s")
	assert.Less(t, run.metric(t, "ops/s"), 13.0)
	assert.Contains(t, run.output, "Limits hit grpc-window")
}

func TestBadTransportSettings(t *testing.T) {
	for settings, want := range map[string]string{
		"--chunk-size 32KiB":                    "chunk-size=32KiB has no effect without chunking=raft or chunking=fragment",
		"--chunking fragment --chunk-size 8MiB": "chunk-size=8MiB exceeds max-message-size=4MiB",
		"--chunking paced":                      "is not one of none, raft, reactive, fragment",
		"--max-message-size 100":                "max-message-size=100 must be",
		"--grpc-window 1KiB":                    "grpc-window=1KiB must be",
	} {
		run := simulate(t, "-d 50ms "+settings)
		require.NotZero(t, run.exitCode, settings)
		assert.Contains(t, run.output, want)
	}
}

func TestDesignHasTheSizesOfTheTransport(t *testing.T) {
	s := System().Settings.(*Settings)
	s.Chunking = "raft"
	s.MaxMessageSize = 32 << 10
	d := design(s)
	assert.EqualValues(t, 32<<10, d.ChunkSize)
	assert.EqualValues(t, 16<<10, d.AppendSize)
	assert.EqualValues(t, 16<<10, d.ApplySize)
}

// The appends are small, until a follower has fallen behind.
func TestCatchUpStallsAtTheLimit(t *testing.T) {
	skipIfShort(t)
	run := simulate(t, "--keys 100 -c 4 --link-delay 5ms --max-message-size 32KiB -d 5s --metric catch-up",
		"--events", "kill follower at 100ms; restart killed at 1s")
	assert.Regexp(t, `the appends to node [23] exceed max-message-size=32KiB`, run.output)
}
