package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"

	"github.com/nats-io/nats.go/jetstream"

	"raftlab/bench/cluster"
	"raftlab/bench/stores/servers/internal/options"
	"raftlab/bench/target"
	"raftlab/kv/setting"
)

const (
	bucket = "bench"
	// JetStream stores a bucket as a stream, with a subject for each key.
	bucketStream   = "KV_" + bucket
	bucketSubjects = "$KV." + bucket + "."

	natsMaxReplicas = 5
)

var nats = &store{
	name:        "nats",
	usage:       "NATS JetStream KV, called with nats.go",
	settings:    options.Default[natsSettings](),
	consistency: natsConsistency,
	program:     "nats-server",
	module:      "github.com/nats-io/nats-server/v2",
	commandLine: natsCommandLine,
	prepare:     createBucket,
	findLeader:  findNATSLeader,
	newClient:   newNATSClient,
}

// natsSettings mirror the configuration of nats-server and the options of the bucket.
type natsSettings struct {
	Bin       cluster.Program `setting:"nats-bin" usage:"nats-server executable (default: next to this program, then on PATH)"`
	DirectGet bool            `setting:"direct-get" role:"guarantee" needs:"op=get,rmw,mixed" default:"false" usage:"any replica serves a get, possibly with a stale value; if false, only the leader does, without a quorum check"`

	PoolSize    int          `setting:"route-pool" needs:"nodes=2,3,4,5" default:"3" min:"1" max:"100" usage:"number of route connections between two servers" source:"cluster.pool_size"`
	Compression string       `setting:"route-compression" needs:"nodes=2,3,4,5" values:"off,s2_fast,s2_better,s2_best" default:"off" usage:"compression of the routes between servers" source:"cluster.compression"`
	NoStall     bool         `setting:"no-fast-producer-stall" role:"guarantee" default:"false" usage:"drop messages instead of stalling producers that outpace their consumers" source:"no_fast_producer_stall"`
	MaxPayload  setting.Size `setting:"max-payload" default:"1MiB" min:"4KiB" max:"64MiB" usage:"maximum size of a message" source:"max_payload"`
	History     int          `setting:"history" role:"guarantee" default:"1" min:"1" max:"64" usage:"number of values that the bucket keeps per key" source:"jetstream.KeyValueConfig.History"`
	GOGC        int          `setting:"gogc" default:"100" min:"1" usage:"garbage collection target percentage; higher values trade memory for CPU time" source:"GOGC"`
	GOMAXPROCS  int          `setting:"gomaxprocs" default:"0" usage:"number of cores that run Go code; 0 for all" source:"GOMAXPROCS"`
}

// natsConsistency classifies gets from the leader as lease reads, because neither involves a quorum
// check. NATS has no linearizable gets.
func natsConsistency(settings any) string {
	if settings.(*natsSettings).DirectGet {
		return "stale"
	}
	return "lease"
}

// natsCommandLine writes the node's configuration file and returns the flags that load it.
func natsCommandLine(d *deployment, i int) ([]string, error) {
	if d.Nodes > natsMaxReplicas {
		return nil, target.Permanent(fmt.Errorf("nodes=%d exceeds the %d replicas that a bucket can have: lower nodes",
			d.Nodes, natsMaxReplicas))
	}
	text, err := json.MarshalIndent(natsConfig(d, i), "", "  ")
	if err != nil {
		return nil, err
	}
	file := d.nodeDir(i) + ".conf"
	return []string{"-c", file}, os.WriteFile(file, text, 0o600)
}

// natsConfig returns the configuration of the node with index i.
func natsConfig(d *deployment, i int) map[string]any {
	settings := d.Settings.(*natsSettings)
	jetStream := map[string]any{"store_dir": d.nodeDir(i)}
	if d.Durable {
		jetStream["sync_interval"] = "always"
	}
	config := map[string]any{
		"server_name":            nodeName(i),
		"listen":                 d.clientAddrs[i],
		"max_payload":            int64(settings.MaxPayload),
		"no_fast_producer_stall": settings.NoStall,
		"jetstream":              jetStream,
	}
	if d.Nodes == 1 { // a clustered server waits for a peer before it serves JetStream
		return config
	}
	var routes []string
	for _, addr := range d.peerAddrs {
		routes = append(routes, "nats://"+addr)
	}
	config["cluster"] = map[string]any{
		"name":        "peers",
		"listen":      d.peerAddrs[i],
		"routes":      routes,
		"pool_size":   settings.PoolSize,
		"compression": settings.Compression,
	}
	return config
}

// createBucket creates the bucket, which has its own Raft group.
func createBucket(ctx context.Context, d *deployment) error {
	js, err := dialNATS(d.clientAddrs[0])
	if err != nil {
		return err
	}
	defer js.Conn().Close()
	config := jetstream.KeyValueConfig{
		Bucket:   bucket,
		Replicas: d.Nodes,
		Storage:  jetstream.MemoryStorage,
		History:  uint8(d.Settings.(*natsSettings).History),
	}
	if d.Durable {
		config.Storage = jetstream.FileStorage
	}
	_, err = js.CreateOrUpdateKeyValue(ctx, config)
	return err
}

// findNATSLeader finds the leader of the bucket, which need not be that of JetStream's metadata.
func findNATSLeader(ctx context.Context, endpoints []string) (int, error) {
	if len(endpoints) == 1 {
		return 0, nil
	}
	js, err := dialNATS(endpoints[0])
	if err != nil {
		return 0, err
	}
	defer js.Conn().Close()
	stream, err := js.Stream(ctx, bucketStream)
	if err != nil {
		return 0, err
	}
	group := stream.CachedInfo().Cluster
	for i := range endpoints {
		if group != nil && group.Leader == nodeName(i) {
			return i, nil
		}
	}
	return 0, errNoLeader
}
