// Command raftnode runs one node of a key-value store that consists of a Raft library and a minimal
// gRPC server. It serves the Put, Get and Status RPCs of raftkv's API, so that the libraries can be
// compared with everything else being equal. That includes raftkv's own tuning of the garbage
// collector, of the gRPC server and of its sockets.
package main

import (
	"context"
	"errors"
	"flag"
	"log"
	"net"
	"slices"
	"strings"

	"google.golang.org/grpc"

	"raftlab/bench/stores/hashicorp"
	"raftlab/bench/stores/servers/internal/options"
	"raftlab/bench/target"
	"raftlab/internal/rawconn"
	"raftlab/kv/node"
	"raftlab/kv/setting"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// store is a replicated map.
type store interface {
	// Put returns once the write has been applied. It fails on a follower.
	Put(ctx context.Context, key, value []byte) error
	// Get is linearizable. It fails on a follower.
	Get(ctx context.Context, key []byte) (value []byte, found bool, err error)
	// Status waits for neither the disk nor a peer.
	Status() target.Status
}

// config configures a node of either library.
type config struct {
	id      int      // counting from 1
	peers   []string // Raft addresses; the node's own is peers[id-1]
	dir     string
	durable bool

	hashicorp  *hashicorp.Settings
	dragonboat *options.Dragonboat
}

func main() {
	libraries := map[string]func(config) (store, error){"dragonboat": newDragonboat, "hashicorp": newHashicorp}
	c := config{hashicorp: options.Default[hashicorp.Settings](), dragonboat: options.Default[options.Dragonboat]()}
	for _, s := range slices.Concat(setting.List(c.hashicorp), setting.List(c.dragonboat)) {
		if flag.Lookup(s.Name) == nil { // both define gogc and gomaxprocs, which are applied through the environment
			flag.Var(s, s.Name, s.Usage)
		}
	}
	library := flag.String("library", "", "dragonboat or hashicorp")
	flag.IntVar(&c.id, "id", 1, "position of this node in -peers, counting from 1")
	peers := flag.String("peers", "", "Raft addresses of all nodes")
	addr := flag.String("addr", "", "address of the gRPC server")
	flag.StringVar(&c.dir, "dir", "", "directory for the log and the snapshots")
	flag.BoolVar(&c.durable, "durable", false, "fsync the log before a put returns")
	flag.Parse()
	c.peers = strings.Split(*peers, ",")
	log.Fatal(serve(context.Background(), libraries[*library], c, *addr))
}

// serve runs a node until ctx is done.
func serve(ctx context.Context, open func(config) (store, error), c config, addr string) error {
	if open == nil {
		return errors.New("-library must be dragonboat or hashicorp")
	}
	raftkv := node.DefaultConfig()
	defer raftkv.ConfigureRuntime()() // honors GOGC
	s, err := open(c)
	if err != nil {
		return err
	}
	lis, err := new(net.ListenConfig).Listen(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	server := grpc.NewServer(raftkv.ClientPortTuning()...)
	kvv1.RegisterKVServer(server, &kvServer{store: s})
	clusterv1.RegisterClusterServer(server, &statusServer{store: s})
	defer context.AfterFunc(ctx, server.Stop)()
	return server.Serve(rawconn.Listener{Listener: lis})
}

// kvServer exposes a store over gRPC. It has none of the validation, retries and sessions of a
// production server.
type kvServer struct {
	kvv1.UnimplementedKVServer
	store store
}

func (s *kvServer) Put(ctx context.Context, req *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	return &kvv1.WriteResponse{}, s.store.Put(ctx, req.GetKey(), req.GetValue())
}

func (s *kvServer) Get(ctx context.Context, req *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	value, found, err := s.store.Get(ctx, req.GetKey())
	return &kvv1.GetResponse{Value: value, Found: found}, err
}

// statusServer reports a store's role, term and applied index.
type statusServer struct {
	clusterv1.UnimplementedClusterServer
	store store
}

func (s *statusServer) Status(context.Context, *clusterv1.StatusRequest) (*clusterv1.StatusResponse, error) {
	st := s.store.Status()
	response := &clusterv1.StatusResponse{Term: st.Term, AppliedIndex: st.Applied}
	if st.IsLeader {
		response.Role = clusterv1.Role_ROLE_LEADER
	}
	return response, nil
}
