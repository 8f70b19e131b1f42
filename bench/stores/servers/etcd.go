package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"

	"raftlab/bench/cluster"
	"raftlab/bench/stores/servers/internal/options"
	"raftlab/kv/setting"
)

// etcdQuota is the largest quota that etcd recommends. Old revisions count against it, so a long load
// would exceed the default of 2 GiB.
const etcdQuota setting.Size = 8 << 30

var etcd = &store{
	name:        "etcd",
	usage:       "etcd 3, called with its Go client",
	settings:    options.Default[etcdSettings](),
	consistency: etcdConsistency,
	program:     "etcd",
	module:      "go.etcd.io/etcd/server/v3",
	servesPprof: true,
	commandLine: etcdCommandLine,
	findLeader:  findEtcdLeader,
	newClient:   newEtcdClient,
}

// etcdSettings have the names, the units and the defaults of the flags of etcd and etcdctl.
type etcdSettings struct {
	Bin         cluster.Program `setting:"etcd-bin" usage:"etcd executable (default: next to this program, then on PATH)"`
	Consistency string          `setting:"consistency" role:"guarantee" needs:"op=get,rmw,mixed" values:"linearizable,serializable" default:"linearizable" usage:"consistency of gets; any member serves a serializable get, possibly with a stale value"`

	SnapshotCount     int           `setting:"snapshot-count" default:"10000" min:"1" usage:"number of committed entries between snapshots" source:"--snapshot-count"`
	CatchUpEntries    int           `setting:"snapshot-catchup-entries" default:"5000" min:"1" usage:"number of entries retained after a snapshot, so that slow followers can catch up" source:"--snapshot-catchup-entries"`
	HeartbeatInterval int           `setting:"heartbeat-interval" role:"guarantee" default:"100" min:"1" usage:"heartbeat interval in milliseconds; at most a fifth of election-timeout" source:"--heartbeat-interval"`
	ElectionTimeout   int           `setting:"election-timeout" role:"guarantee" default:"1000" min:"5" max:"50000" usage:"election timeout in milliseconds" source:"--election-timeout"`
	BatchInterval     time.Duration `setting:"backend-batch-interval" default:"100ms" min:"1ms" usage:"maximum time between commits of the backend database" source:"--backend-batch-interval"`
	BatchLimit        int           `setting:"backend-batch-limit" default:"10000" min:"1" usage:"maximum number of writes per commit of the backend database" source:"--backend-batch-limit"`
	FreelistType      string        `setting:"backend-bbolt-freelist-type" values:"map,array" default:"map" usage:"data structure in which bbolt tracks free pages" source:"--backend-bbolt-freelist-type"`
	MaxStreams        int           `setting:"max-concurrent-streams" default:"4294967295" min:"1" max:"4294967295" usage:"maximum number of RPCs in flight per connection; further calls wait in the client unless conns is raised" source:"--max-concurrent-streams"`
	MaxRequestBytes   setting.Size  `setting:"max-request-bytes" default:"1536KiB" min:"1KiB" max:"1GiB" usage:"maximum size of a request, including key and value" source:"--max-request-bytes"`
	GOGC              int           `setting:"gogc" default:"100" min:"1" usage:"garbage collection target percentage; higher values trade memory for CPU time" source:"GOGC"`
	GOMAXPROCS        int           `setting:"gomaxprocs" default:"0" usage:"number of cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

func etcdConsistency(settings any) string {
	if settings.(*etcdSettings).Consistency == "serializable" {
		return "stale"
	}
	return "linearizable"
}

func etcdCommandLine(d *deployment, i int) ([]string, error) {
	var members []string
	for j, addr := range d.peerAddrs {
		members = append(members, nodeName(j)+"=http://"+addr)
	}
	flags := []string{
		"--name=" + nodeName(i),
		"--data-dir=" + d.nodeDir(i),
		"--initial-cluster=" + strings.Join(members, ","),
		"--listen-client-urls=http://" + d.clientAddrs[i],
		"--advertise-client-urls=http://" + d.clientAddrs[i],
		"--listen-peer-urls=http://" + d.peerAddrs[i],
		"--initial-advertise-peer-urls=http://" + d.peerAddrs[i],
		fmt.Sprintf("--quota-backend-bytes=%d", etcdQuota),
		fmt.Sprintf("--unsafe-no-fsync=%t", !d.Durable),
		"--log-level=warn",
		"--enable-pprof",
	}
	return append(flags, d.settingFlags()...), nil
}

func findEtcdLeader(ctx context.Context, endpoints []string) (int, error) {
	return findGRPCLeader(endpoints, func(conn *grpc.ClientConn) (bool, error) {
		status, err := etcdserverpb.NewMaintenanceClient(conn).Status(ctx, &etcdserverpb.StatusRequest{})
		if err != nil {
			return false, err
		}
		return status.GetLeader() == status.GetHeader().GetMemberId(), nil
	})
}
