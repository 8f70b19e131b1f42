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
	"raftlab/kv/internal/rpcerror"
)

// scrapeTimeout is how long a scrape waits for the replica's status.
const scrapeTimeout = 5 * time.Second

// newRegistry returns a registry with the metrics of the node, the process and the Go runtime.
func newRegistry(n *Node) *prometheus.Registry {
	// The live heap determines when the node rejects writes; see package memlimit.
	liveHeap := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile("^/gc/heap/live:bytes$")}
	registry := prometheus.NewRegistry()
	registry.MustRegister(
		collector{n},
		rpcerror.Total,
		collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(liveHeap)),
	)
	return registry
}

// collector exports a node's metrics to Prometheus.
type collector struct{ n *Node }

// Describe implements prometheus.Collector. It describes nothing, which makes this an unchecked
// collector that may return any metrics.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(c.n.ctx, scrapeTimeout)
	defer cancel()
	status, err := c.n.replica.Status(ctx)
	if err != nil {
		ch <- prometheus.NewInvalidMetric(prometheus.NewInvalidDesc(err), err)
		return
	}
	c.n.forEachMetric(status, func(peer uint64, m metric.Metric) { ch <- toPrometheusMetric(peer, m) })
}

// prometheusName returns a metric's name under the Prometheus conventions: durations are in
// seconds, and the names of counters end in "_total".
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

func toPrometheusMetric(peer uint64, m metric.Metric) prometheus.Metric {
	var labelNames, labelValues []string
	if peer != 0 {
		labelNames = []string{"peer"}
		labelValues = []string{strconv.FormatUint(peer, 10)}
	}
	desc := prometheus.NewDesc(prometheusName(m), formatHelp(m.Usage), labelNames, nil)
	divisor := 1.0
	if m.IsDuration() {
		divisor = float64(time.Second)
	}

	switch m.Kind {
	case metric.KindHistogram:
		snapshot := m.Histogram.Snapshot()
		minExp, maxExp := bucketExponents(m)
		buckets := make(map[float64]uint64)
		for exp := minExp; exp <= maxExp; exp++ {
			buckets[float64(uint64(1)<<exp)/divisor] = snapshot.CountUpTo(1 << exp)
		}
		sum := float64(snapshot.Sum) / divisor
		return prometheus.MustNewConstHistogram(desc, snapshot.Count(), sum, buckets, labelValues...)
	case metric.KindGauge:
		return prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(m.Value)/divisor, labelValues...)
	default:
		return prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(m.Value)/divisor, labelValues...)
	}
}

// bucketExponents returns the range of the powers of two that become Prometheus buckets. That is
// much coarser than the histogram itself, which has 16 buckets per power of two.
func bucketExponents(m metric.Metric) (minExp, maxExp int) {
	switch m.Unit() {
	case "nanos":
		return 10, 34 // 1 µs to 17 s
	case "bytes":
		return 6, 26 // 64 B to 64 MiB
	default:
		return 0, 16 // 1 to 65536
	}
}
