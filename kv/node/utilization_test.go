package node

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"raftlab/internal/testutil"
)

// The rates of the leader's busy times are the utilizations that follow from its links and its disk.
func TestUtilizationMatchesArithmetic(t *testing.T) {
	testutil.SkipIfShort(t)
	const (
		size   = 20_000 // slowLink transmits it in one linkRoundTrip
		warmup = 100 * time.Millisecond
		window = 500 * time.Millisecond
	)
	for name, tt := range map[string]struct {
		settings        string
		flow            flow
		nic, link, disk float64
	}{
		"unlimited link": {settings: longLink, flow: flow{op: putOp(size), clients: 1}},
		"saturated link": {settings: slowLink, flow: flow{op: putOp(size), clients: 8}, link: 1},
		"round trips":    {settings: slowLink + longLink, flow: flow{op: putOp(size), clients: 1}, link: 0.5},
		"compression": {
			settings: slowLink + longLink + "compression=zstd",
			flow:     flow{op: compressiblePutOp(size, size/4), clients: 1},
			link:     0.2,
		},
		"link and interface": {
			settings: slowLink + "nic-bandwidth=10MB/s",
			flow:     flow{op: putOp(size), clients: 8},
			nic:      0.4,
			link:     1,
		},
		"saturated disk": {settings: "storage=wal disk-bandwidth=1MB/s", flow: flow{op: putOp(10), clients: 8}, disk: 1},
		"link and disk of unlimited bandwidth": {
			settings: slowLink + longLink + slowDisk,
			flow:     flow{op: putOp(size), clients: 1},
			link:     0.25,
		},
	} {
		t.Run(name, func(t *testing.T) {
			var before, after map[string]uint64
			load := virtualLoad{settings: tt.settings, flows: []flow{tt.flow}, warmup: warmup, duration: window}
			load.background = func(c *virtualCluster, _ func() bool) {
				time.Sleep(warmup)
				before = totalCounters(t, c.members[0])
				time.Sleep(window)
				after = totalCounters(t, c.members[0])
			}
			load.run(t)

			check := func(counter string, resources, want float64) {
				got := float64(after[counter]-before[counter]) / float64(window) / resources
				assert.InDelta(t, want, got, arithmeticTolerance*want, counter)
				assert.LessOrEqual(t, got, 1.0, counter)
			}
			check("nic_busy_nanos", 1, tt.nic)
			check("link_busy_nanos", 2, tt.link)
			check("disk_bandwidth_busy_nanos", 1, tt.disk)
		})
	}
}
