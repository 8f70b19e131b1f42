// Command raftnode is a key-value store of a Raft library and a thin gRPC front, to compare libraries
// with everything else equal. It serves Put and Get of raftlab's own API.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"os"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/stores/options"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// store is a replicated map.
type store interface {
	// put returns when the value is applied. It fails with errNotLeader on a follower.
	put(ctx context.Context, key, value []byte) error
	// get is linearizable. It fails with errNotLeader on a follower.
	get(ctx context.Context, key []byte) (value []byte, found bool, err error)
}

var errNotLeader = status.Error(codes.FailedPrecondition, "not the leader")

// config configures a node of either library.
type config struct {
	id      int      // from 1
	peers   []string // Raft addresses; the node's own is peers[id-1]
	dir     string
	durable bool

	hashicorp  *options.Hashicorp
	dragonboat *options.Dragonboat
}

func main() {
	libraries := map[string]func(config) (store, error){"dragonboat": newDragonboat, "hashicorp": newHashicorp}
	c := config{hashicorp: options.Default[options.Hashicorp](), dragonboat: options.Default[options.Dragonboat]()}
	for _, k := range slices.Concat(setting.List(c.hashicorp), setting.List(c.dragonboat)) {
		if flag.Lookup(k.Name) == nil { // both are told of GOGC by the environment
			flag.Var(k, k.Name, k.Usage)
		}
	}
	library := flag.String("library", "", "dragonboat or hashicorp")
	flag.IntVar(&c.id, "id", 1, "the node's place in -peers, from 1")
	peers := flag.String("peers", "", "Raft addresses of all nodes")
	addr := flag.String("addr", "", "address of the gRPC front")
	flag.StringVar(&c.dir, "dir", "", "folder for logs and snapshots")
	flag.BoolVar(&c.durable, "durable", false, "fsync the log before a put returns")
	flag.Parse()
	c.peers = strings.Split(*peers, ",")
	log.Fatal(serve(libraries[*library], c, *addr))
}

func serve(open func(config) (store, error), c config, addr string) error {
	if open == nil {
		return errors.New("-library must be dragonboat or hashicorp")
	}
	if err := os.MkdirAll(c.dir, 0o700); err != nil {
		return err
	}
	s, err := open(c)
	if err != nil {
		return err
	}
	l, err := new(net.ListenConfig).Listen(context.Background(), "tcp", addr)
	if err != nil {
		return err
	}
	g := grpc.NewServer()
	kvv1.RegisterKVServer(g, &front{store: s})
	return g.Serve(l)
}

// front has none of the checks, retries and sessions of a real server.
type front struct {
	kvv1.UnimplementedKVServer
	store store
}

func (f *front) Put(ctx context.Context, r *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	return &kvv1.WriteResponse{}, f.store.put(ctx, r.GetKey(), r.GetValue())
}

func (f *front) Get(ctx context.Context, r *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	value, found, err := f.store.get(ctx, r.GetKey())
	return &kvv1.GetResponse{Value: value, Found: found}, err
}
