package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"raftlab/bench/cluster"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// etcdQuota is the backend quota of the servers that a run starts. A long load would exceed the
// default of 2 GiB, because old revisions count against it.
const etcdQuota setting.Size = 8 << 30

// etcd implements store.
type etcd struct{}

// etcdSettings mirror the flags of etcd and etcdctl, with the same names and units.
type etcdSettings struct {
	Bin         cluster.Program `setting:"etcd-bin" usage:"etcd executable (default: on PATH, then next to this program)"`
	Consistency string          `setting:"consistency" needs:"op=get,mixed" values:"linearizable,serializable" default:"linearizable" usage:"consistency of gets; serializable gets are balanced over all endpoints and may be stale"`

	CACert       target.CredentialFile `setting:"cacert" needs:"topology=external" usage:"CA file for --endpoints (default: ETCDCTL_CACERT)"`
	Cert         target.CredentialFile `setting:"cert" needs:"topology=external" usage:"client certificate file for --endpoints (default: ETCDCTL_CERT)"`
	Key          target.CredentialFile `setting:"key" needs:"topology=external" usage:"private key file for cert (default: ETCDCTL_KEY)"`
	User         target.UserName       `setting:"user" needs:"topology=external" usage:"user name for --endpoints (default: ETCDCTL_USER or NATS_USER)"`
	PasswordFile target.CredentialFile `setting:"password-file" needs:"topology=external" usage:"file with the user's password (default: the password in ETCDCTL_PASSWORD or NATS_PASSWORD)"`

	SnapshotCount          int           `setting:"snapshot-count" default:"10000" min:"1" try:"1000,100000" usage:"number of committed entries between snapshots" source:"--snapshot-count"`
	SnapshotCatchupEntries int           `setting:"snapshot-catchup-entries" default:"5000" min:"1" try:"100" usage:"number of entries retained after a snapshot, so that slow followers can catch up" source:"--snapshot-catchup-entries"`
	HeartbeatInterval      int           `setting:"heartbeat-interval" default:"100" min:"1" try:"10,200" usage:"heartbeat interval in milliseconds; at most a fifth of election-timeout" source:"--heartbeat-interval"`
	ElectionTimeout        int           `setting:"election-timeout" default:"1000" min:"5" max:"50000" usage:"election timeout in milliseconds" source:"--election-timeout"`
	BackendBatchInterval   time.Duration `setting:"backend-batch-interval" default:"100ms" min:"1ms" try:"10ms,1s" usage:"maximum time between commits of the backend database" source:"--backend-batch-interval"`
	BackendBatchLimit      int           `setting:"backend-batch-limit" default:"10000" min:"1" try:"100,100000" usage:"maximum number of writes per commit of the backend database" source:"--backend-batch-limit"`
	FreelistType           string        `setting:"backend-bbolt-freelist-type" values:"map,array" default:"map" try:"array" usage:"data structure in which bbolt tracks free pages" source:"--backend-bbolt-freelist-type"`
	MaxConcurrentStreams   int           `setting:"max-concurrent-streams" default:"4294967295" min:"1" max:"4294967295" try:"16" usage:"maximum number of RPCs in flight per connection" source:"--max-concurrent-streams"`
	MaxRequestBytes        setting.Size  `setting:"max-request-bytes" default:"1536KiB" min:"1KiB" max:"1GiB" usage:"maximum size of a request, including key and value" source:"--max-request-bytes"`
	GOGC                   int           `setting:"gogc" default:"100" min:"1" try:"50,400" usage:"garbage collection target percentage; higher values trade memory for CPU time" source:"GOGC"`
	GOMAXPROCS             int           `setting:"gomaxprocs" default:"0" try:"1" usage:"number of cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

func (etcd) program() (name, module string) { return "etcd", "go.etcd.io/etcd/server/v3" }

func (etcd) consistency(settings any) string {
	if settings.(*etcdSettings).Consistency == "serializable" {
		return "stale"
	}
	return "linearizable"
}

func (etcd) serverOptions(d deployment) ([]serverOption, error) {
	options := d.settingOptions(func(s setting.Setting) string { return s.Source })
	for i, o := range options {
		if o.setting == "snapshot-catchup-entries" || o.setting == "backend-bbolt-freelist-type" {
			options[i].legacyName = "--experimental-" + o.setting
		}
	}
	if !d.durable {
		noFsync := serverOption{name: "--unsafe-no-fsync", value: "true", setting: "storage", required: true}
		options = append(options, noFsync)
	}
	// Keep peer connections from timing out while the nodes are suspended, which a ranking does for
	// several seconds.
	return append(options, serverOption{name: "--raft-read-timeout", value: "1m"}), nil
}

func (etcd) unknownOption(ctx context.Context, d deployment) (string, error) {
	return d.unknownFlag(ctx, "--version")
}

func (etcd) commandLine(d deployment, i int) ([]string, error) {
	var members []string
	for i, peer := range d.peerAddrs {
		members = append(members, fmt.Sprintf("n%d=http://%s", i+1, peer))
	}
	clientURL := "http://" + d.clientAddrs[i]
	peerURL := "http://" + d.peerAddrs[i]
	flags := []string{
		"--name", fmt.Sprintf("n%d", i+1),
		"--data-dir", fmt.Sprintf("%s/%d", d.dir, i+1),
		"--initial-cluster", strings.Join(members, ","),
		"--listen-client-urls", clientURL,
		"--advertise-client-urls", clientURL,
		"--listen-peer-urls", peerURL,
		"--initial-advertise-peer-urls", peerURL,
		"--quota-backend-bytes", fmt.Sprint(int64(etcdQuota)),
		"--log-level", "warn", // the level at which etcd reports an invalid flag
	}
	return append(flags, d.optionFlags()...), nil
}

func (etcd) prepare(context.Context, deployment) error { return nil }
