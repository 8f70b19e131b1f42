package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"raftlab/bench/target"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// etcdMetrics are the Prometheus metrics of a member, by name.
type etcdMetrics map[string]*dto.MetricFamily

// scrapeEtcd fetches a member's Prometheus metrics, which etcd serves without a password.
func scrapeEtcd(ctx context.Context, endpoint grpcEndpoint) (etcdMetrics, error) {
	scheme := "http"
	dial := new(net.Dialer).DialContext
	if endpoint.tls != nil {
		scheme = "https"
		dial = (&tls.Dialer{Config: endpoint.tls}).DialContext
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+"://"+endpoint.address+"/metrics", nil)
	if err != nil {
		return nil, err
	}
	// Do not use an http.Client. A port that serves only gRPC sends HTTP/2 settings unprompted, and the
	// client would log that to the user's terminal.
	conn, err := dial(ctx, "tcp", endpoint.address)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the response has been read, or is no longer needed
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err := req.Write(conn); err != nil {
		return nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close() //nolint:errcheck // nothing was written
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("%s: %s", req.URL, resp.Status)
	}
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil {
		return nil, err
	}
	metrics := etcdMetrics(families)
	if metrics.memberID() == "" {
		return nil, fmt.Errorf("%s does not serve the metrics of an etcd member", req.URL)
	}
	return metrics, nil
}

// memberID returns the member's ID in hexadecimal, or "" if the metrics are not from etcd.
func (m etcdMetrics) memberID() string {
	for _, series := range m["etcd_server_id"].GetMetric() {
		for _, label := range series.GetLabel() {
			if label.GetName() == "server_id" {
				return label.GetValue()
			}
		}
	}
	return ""
}

// sum adds up all series of a counter or gauge.
func (m etcdMetrics) sum(name string) (total float64) {
	for _, series := range m[name].GetMetric() {
		total += series.GetCounter().GetValue() + series.GetGauge().GetValue()
	}
	return total
}

func (m etcdMetrics) isLeader() bool { return m.sum("etcd_server_is_leader") == 1 }

// stage summarizes a histogram of durations in seconds as a stage of a write.
func (m etcdMetrics) stage(name, histogram string) target.Stage {
	s := target.Stage{Name: name}
	for _, series := range m[histogram].GetMetric() {
		s.Count += series.GetHistogram().GetSampleCount()
		s.Total += time.Duration(series.GetHistogram().GetSampleSum() * 1e9)
	}
	return s
}

// etcdObserver samples the metrics of etcd members. It is safe for concurrent use.
type etcdObserver struct {
	memberAt sync.Map // from each of --endpoints to the first member ID seen there
}

// observe implements target.System.Observe. It maps etcd's metrics to the counter names that the
// report uses.
func (o *etcdObserver) observe(ctx context.Context, c target.Connection) (*target.Observation, error) {
	endpoints, err := etcdEndpoints(c)
	if err != nil {
		return nil, err
	}
	m, err := scrapeEtcd(ctx, endpoints[0])
	if err != nil {
		return nil, err
	}
	if c.External {
		// Behind a load balancer, the report would subtract one member's counters from another's.
		if first, _ := o.memberAt.LoadOrStore(c.Endpoints[0], m.memberID()); first != m.memberID() {
			return nil, fmt.Errorf("endpoint %s reaches several members", c.Endpoints[0])
		}
	}
	fsync := m.stage("WAL fsync", "etcd_disk_wal_fsync_duration_seconds")
	elections := uint64(m.sum("etcd_server_leader_changes_seen_total"))
	return &target.Observation{
		IsLeader: m.isLeader(),
		Term:     elections,
		Applied:  uint64(m.sum("etcd_server_proposals_applied_total")),
		Counters: map[string]uint64{
			"wire_bytes_sent": uint64(m.sum("etcd_network_peer_sent_bytes_total")),
			"wal_fsyncs":      fsync.Count,
			"elections_won":   elections,
		},
		Stages: []target.Stage{fsync, m.stage("apply", "etcd_server_apply_duration_seconds")},
		Usage: &labv1.UsageResponse{
			CpuUserNanos: uint64(m.sum("process_cpu_seconds_total") * 1e9),
			PeakRssBytes: uint64(m.sum("process_resident_memory_bytes")),
		},
	}, nil
}
