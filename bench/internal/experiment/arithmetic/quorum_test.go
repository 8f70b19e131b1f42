package arithmetic_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/bench/internal/experiment/arithmetic"
)

// A write needs the link and the disk of the same follower, so the path must not combine the
// fastest link with the fastest disk.
func TestPathAndLatencyAgreeOnTheDecidingFollower(t *testing.T) {
	const ms = time.Millisecond
	for settings, want := range map[string]struct{ link, disk time.Duration }{
		"link-delay@2=40ms":                                {},
		"link-delay@2=40ms nodes=2":                        {link: 40 * ms},
		"link-delay@2=40ms link-delay@3=20ms nodes=4":      {link: 20 * ms},
		"link-delay@2=40ms disk-delay@3=10ms":              {disk: 10 * ms},
		"link-delay@2=4ms disk-delay@3=10ms":               {link: 4 * ms},
		"link-delay@2=4ms disk-delay@3=10ms sync=never":    {},
		"link-delay@2=4ms link-bandwidth@3=10kB/s":         {link: 4 * ms},
		"link-delay@2=4ms disk-bandwidth@3=10kB/s":         {link: 4 * ms},
		"link-delay@2+3=40ms disk-delay@4=10ms nodes=5":    {disk: 10 * ms},
		"link-delay@2+3=40ms disk-delay@4+5=100ms nodes=5": {link: 40 * ms},
	} {
		s := specOf(t, puts+"storage=wal "+settings)
		path := arithmetic.WritePath(s)
		assert.Equal(t, want.link, path.LinkDelay, settings)
		assert.Equal(t, want.disk, path.DiskDelay, settings)

		latency := 2*want.link + want.disk
		assert.InDelta(t, latency.Seconds(), arithmetic.Of(s).MinLatency.Seconds, 1e-6, settings)
		assert.Equal(t, latency > 0, arithmetic.ClosedLoopWaits(s, arithmetic.AnyBandwidth), settings)
	}
}

func TestPathAvoidsALossyLink(t *testing.T) {
	path := arithmetic.WritePath(specOf(t, puts+longLink+"link-loss@2=0.01 link-bandwidth@3=1Gbit/s"))
	assert.Zero(t, path.LinkLoss)
}
