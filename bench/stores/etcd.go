package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/setting"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// etcdQuota is the quota of servers that we start. The default of 2 GiB, old revisions included, stops a long load.
const etcdQuota setting.Size = 8 << 30

type etcd struct{}

// etcdSettings are flags of etcd, with its names and units, and of etcdctl.
type etcdSettings struct {
	Bin         cluster.Program `setting:"etcd-bin" usage:"the etcd to start (default: on PATH, then beside this program)"`
	Consistency string          `setting:"consistency" needs:"op=get,mixed" values:"linearizable,serializable" default:"linearizable" usage:"consistency of gets; serializable gets go to all endpoints in turn and may be stale"`

	CACert       target.CredentialFile `setting:"cacert" needs:"topology=external" usage:"CA file for --endpoints (default: ETCDCTL_CACERT)"`
	Cert         target.CredentialFile `setting:"cert" needs:"topology=external" usage:"client certificate file for --endpoints (default: ETCDCTL_CERT)"`
	Key          target.CredentialFile `setting:"key" needs:"topology=external" usage:"key file of cert (default: ETCDCTL_KEY)"`
	User         target.UserName       `setting:"user" needs:"topology=external" usage:"user at --endpoints (default: ETCDCTL_USER or NATS_USER)"`
	PasswordFile target.CredentialFile `setting:"password-file" needs:"topology=external" usage:"file with the user's password (default: the password in ETCDCTL_PASSWORD or NATS_PASSWORD)"`

	SnapshotCount          int           `setting:"snapshot-count" default:"10000" min:"1" try:"1000,100000" usage:"committed writes between snapshots of the log" source:"--snapshot-count"`
	SnapshotCatchupEntries int           `setting:"snapshot-catchup-entries" default:"5000" min:"1" try:"100" usage:"entries that stay in the log after a snapshot, for slow followers" source:"--snapshot-catchup-entries"`
	HeartbeatInterval      int           `setting:"heartbeat-interval" default:"100" min:"1" try:"10,200" usage:"milliseconds between heartbeats, a fifth of election-timeout at most" source:"--heartbeat-interval"`
	ElectionTimeout        int           `setting:"election-timeout" default:"1000" min:"5" max:"50000" usage:"milliseconds without a leader before an election" source:"--election-timeout"`
	BackendBatchInterval   time.Duration `setting:"backend-batch-interval" default:"100ms" min:"1ms" try:"10ms,1s" usage:"longest time between commits of the database" source:"--backend-batch-interval"`
	BackendBatchLimit      int           `setting:"backend-batch-limit" default:"10000" min:"1" try:"100,100000" usage:"most writes in one commit of the database" source:"--backend-batch-limit"`
	FreelistType           string        `setting:"backend-bbolt-freelist-type" values:"map,array" default:"map" try:"array" usage:"how the database finds free pages" source:"--backend-bbolt-freelist-type"`
	MaxConcurrentStreams   int           `setting:"max-concurrent-streams" default:"4294967295" min:"1" max:"4294967295" try:"16" usage:"calls under way on one connection" source:"--max-concurrent-streams"`
	MaxRequestBytes        setting.Size  `setting:"max-request-bytes" default:"1536KiB" min:"1KiB" max:"1GiB" usage:"largest request that a server accepts, key and value together" source:"--max-request-bytes"`
	GOGC                   int           `setting:"gogc" default:"100" min:"1" try:"50,400" usage:"memory for less work of the garbage collector" source:"GOGC"`
	GOMAXPROCS             int           `setting:"gomaxprocs" default:"0" try:"1" usage:"cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

func (etcd) program() (name, module string) { return "etcd", "go.etcd.io/etcd/server/v3" }

func (etcd) consistency(settings any) string {
	if settings.(*etcdSettings).Consistency == "serializable" {
		return "stale"
	}
	return "linearizable"
}

func (etcd) options(n nodes) ([]option, error) {
	options := n.settingOptions(func(k setting.Setting) string { return k.Source })
	for i, o := range options {
		if o.setting == "snapshot-catchup-entries" || o.setting == "backend-bbolt-freelist-type" {
			options[i].formerName = "--experimental-" + o.setting
		}
	}
	if !n.durable {
		options = append(options, option{name: "--unsafe-no-fsync", value: "true", setting: "storage", required: true})
	}
	// A ranking suspends the nodes for some seconds.
	return append(options, option{name: "--raft-read-timeout", value: "1m"}), nil
}

func (etcd) unknownOption(ctx context.Context, n nodes) (string, error) {
	return n.unknownFlag(ctx, "--version")
}

func (etcd) flags(n nodes, i int) ([]string, error) {
	var members []string
	for i, peer := range n.peers {
		members = append(members, fmt.Sprintf("n%d=http://%s", i+1, peer))
	}
	client := "http://" + n.clients[i]
	peer := "http://" + n.peers[i]
	flags := []string{
		"--name", fmt.Sprintf("n%d", i+1), "--data-dir", fmt.Sprintf("%s/%d", n.dir, i+1),
		"--initial-cluster", strings.Join(members, ","),
		"--listen-client-urls", client, "--advertise-client-urls", client,
		"--listen-peer-urls", peer, "--initial-advertise-peer-urls", peer,
		"--quota-backend-bytes", fmt.Sprint(int64(etcdQuota)),
		"--log-level", "warn", // tells which flag is wrong
	}
	return append(flags, n.optionFlags()...), nil
}

func (etcd) prepare(context.Context, nodes) error { return nil }

// etcdMetrics are the Prometheus metrics of a member, by name.
type etcdMetrics map[string]*dto.MetricFamily

// scrapeEtcd reads a member's metrics, which need no password.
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
	// A port that serves only gRPC speaks first, about which an http.Client would log to the user's terminal.
	conn, err := dial(ctx, "tcp", endpoint.address)
	if err != nil {
		return nil, err
	}
	defer conn.Close() //nolint:errcheck // the response has been read, or is of no use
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
		return nil, fmt.Errorf("%s has no metrics of an etcd member", req.URL)
	}
	return metrics, nil
}

// memberID returns the member's ID in hexadecimal; "" if the metrics are those of another program.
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

func (m etcdMetrics) sum(name string) (total float64) {
	for _, series := range m[name].GetMetric() {
		total += series.GetCounter().GetValue() + series.GetGauge().GetValue()
	}
	return total
}

func (m etcdMetrics) leads() bool { return m.sum("etcd_server_is_leader") == 1 }

func (m etcdMetrics) stage(name, histogram string) target.Stage {
	s := target.Stage{Name: name}
	for _, series := range m[histogram].GetMetric() {
		s.Count += series.GetHistogram().GetSampleCount()
		s.Total += time.Duration(series.GetHistogram().GetSampleSum() * 1e9)
	}
	return s
}

// etcdObserver reads the metrics of members. Many goroutines may use it at a time.
type etcdObserver struct {
	memberAt sync.Map // the member ID that each of --endpoints showed first
}

// observe reads a node's metrics. Counters have the names that the report knows.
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
		// Behind a load balancer, the report would subtract the counters of one member from those of another.
		if first, _ := o.memberAt.LoadOrStore(c.Endpoints[0], m.memberID()); first != m.memberID() {
			return nil, fmt.Errorf("endpoint %s leads to several members", c.Endpoints[0])
		}
	}
	fsync := m.stage("fsync of the log", "etcd_disk_wal_fsync_duration_seconds")
	elections := uint64(m.sum("etcd_server_leader_changes_seen_total"))
	return &target.Observation{
		IsLeader: m.leads(),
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
