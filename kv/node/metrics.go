package node

import (
	"context"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"raftlab/internal/metric"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/storage"
	"raftlab/transport"
	"raftlab/transport/auth"
)

// serviceHistograms measure the KV service.
type serviceHistograms struct {
	Gets metric.Histogram `histogram:"get_nanos" usage:"from the arrival of a get at this node to its answer"`
}

// SlowAppend is the value of the append_nanos metric from which replication counts as slow.
const SlowAppend = replica.SlowAppendThreshold

// scrapeTimeout is how long a scrape waits for the raft goroutine.
const scrapeTimeout = 5 * time.Second

// eachMetric calls f for each metric of the node, given the replica's status. peer is 0 for
// metrics that don't belong to a peer.
func (n *Node) eachMetric(rs replica.Status, f func(peer uint64, m metric.Metric)) {
	own := func(m metric.Metric) { f(0, m) }
	metric.Each(rs, own)
	metric.Each(rs.Counters, own)
	metric.Each(n.replica.Histograms(), own)
	if n.disk != nil {
		metric.Each(n.disk.Stats(), own)
	}
	metric.Each(memoryStats(), own)
	metric.Each(n.transport.NodeStats(), own)
	if n.certificate != nil {
		metric.Each(n.certificate.Expiry(), own)
	}
	metric.Each(&n.histograms, own)
	metric.Each(n.forwarder.stats(), own)
	for _, p := range rs.Progress {
		if p.ID != n.ID() {
			metric.Each(p, func(m metric.Metric) { f(p.ID, m) })
		}
	}
	for _, p := range n.transport.PeerStats() {
		ofPeer := func(m metric.Metric) { f(p.ID, m) }
		metric.Each(p, ofPeer)
		metric.Each(p.Counters, ofPeer)
	}
}

// MetricNames returns the name of every metric that a node can report in its status, mapped to
// whether that metric is a gauge. The difference between two readings is meaningful only for the
// other metrics, which are counters and histograms. The caller owns the map.
func MetricNames() map[string]bool {
	isGauge := make(map[string]bool)
	for _, declared := range []any{
		&replica.Status{}, &replica.Counters{}, &replica.Histograms{}, &storage.Counters{},
		&transport.NodeStats{}, &transport.PeerStats{}, &auth.Expiry{},
		&forwardCounters{}, &MemoryStats{}, &serviceHistograms{},
	} {
		metric.Each(declared, func(m metric.Metric) { isGauge[m.Name] = m.Kind == metric.KindGauge })
	}
	return isGauge
}

// collector exports a node's metrics to Prometheus.
type collector struct{ *Node }

func newRegistry(n *Node) *prometheus.Registry {
	r := prometheus.NewRegistry()
	live := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile("^/gc/heap/live:bytes$")} // see tuner
	r.MustRegister(collector{n}, errorsTotal, collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(live)))
	return r
}

// prometheusName returns the metric's name in Prometheus's conventions: times are in
// seconds, and the names of counters end in total.
func prometheusName(m metric.Metric) string {
	name := "raftlab_" + m.Name
	if m.IsDuration() {
		name = strings.TrimSuffix(name, "nanos") + "seconds"
	}
	if m.Kind == metric.KindCounter {
		name += "_total"
	}
	return name
}

// formatHelp converts a usage text to a sentence.
func formatHelp(usage string) string { return strings.ToUpper(usage[:1]) + usage[1:] + "." }

// Describe implements prometheus.Collector. Without descriptions, Collect may return any metrics.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(to chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(c.life, scrapeTimeout)
	defer cancel()
	rs, err := c.replica.Status(ctx)
	if err != nil {
		to <- prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
		return
	}
	c.eachMetric(rs, func(peer uint64, m metric.Metric) { to <- prometheusMetric(peer, m) })
}

func prometheusMetric(peer uint64, m metric.Metric) prometheus.Metric {
	var names, labels []string
	if peer != 0 {
		names, labels = []string{"peer"}, []string{strconv.FormatUint(peer, 10)}
	}
	desc := prometheus.NewDesc(prometheusName(m), formatHelp(m.Usage), names, nil)
	scale := 1.0
	if m.IsDuration() {
		scale = float64(time.Second)
	}
	switch m.Kind {
	case metric.KindHistogram:
		s := m.Histogram.Snapshot()
		first, last := bounds(m)
		buckets := make(map[float64]uint64)
		for b := first; b <= last; b++ {
			buckets[float64(uint64(1)<<b)/scale] = s.CountUpTo(1 << b)
		}
		return prometheus.MustNewConstHistogram(desc, s.Count(), float64(s.Sum)/scale, buckets, labels...)
	case metric.KindGauge:
		return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(m.Value)/scale, labels...)
	default:
		return prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(m.Value)/scale, labels...)
	}
}

// bounds returns the range of powers of two that become buckets in Prometheus: 1 µs to 17
// s, 64 B to 64 MiB, or 1 to 65536. The histogram itself has sixteen buckets per power of
// two.
func bounds(m metric.Metric) (first, last int) {
	switch m.Unit() {
	case "nanos":
		return 10, 34
	case "bytes":
		return 6, 26
	default:
		return 0, 16
	}
}
