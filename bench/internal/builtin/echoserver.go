package builtin

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc"

	"raftlab/bench/internal/load"
	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// EchoCommand is the raftbench subcommand that runs the echo server in a separate process.
const EchoCommand = "echo-server"

// ServeEcho runs the echo server on lis until ctx is done, and then closes lis and returns nil. The
// server has the gRPC options of a node's client port under cfg, and its gets return valueSize
// bytes, or a large value for the keys that have one. Process-wide settings such as GOGC are left to
// the caller.
func ServeEcho(ctx context.Context, lis net.Listener, cfg node.Config, valueSize int, large load.LargeValues) error {
	server := grpc.NewServer(node.ClientServerOptions(cfg)...)
	kvv1.RegisterKVServer(server, newEchoServer(valueSize, large))
	defer context.AfterFunc(ctx, server.Stop)()
	if err := server.Serve(lis); err != nil && ctx.Err() == nil {
		return fmt.Errorf("echo server: %w", err)
	}
	return nil
}

// echoServer is a KV service without a store. It decodes each request and returns a response that
// all calls share.
type echoServer struct {
	kvv1.UnimplementedKVServer

	putResp *kvv1.WriteResponse
	getResp *kvv1.GetResponse

	large        load.LargeValues
	largeGetResp *kvv1.GetResponse
}

func newEchoServer(valueSize int, large load.LargeValues) *echoServer {
	value := make([]byte, max(valueSize, large.Size))
	for i := range value {
		value[i] = byte(i*31 + i>>8)
	}
	// These numbers take as many bytes on the wire as those of a store that has been in use.
	const (
		revision     = 1_000_000
		appliedIndex = 100_000
		version      = 10
	)
	newGetResponse := func(size int) *kvv1.GetResponse {
		return &kvv1.GetResponse{
			Revision:       revision,
			AppliedIndex:   appliedIndex,
			Version:        version,
			CreateRevision: revision,
			ModRevision:    revision,
			Found:          true,
			Value:          value[:size],
		}
	}
	return &echoServer{
		putResp: &kvv1.WriteResponse{
			Revision:       revision,
			AppliedIndex:   appliedIndex,
			Version:        version,
			CreateRevision: revision,
			ModRevision:    revision,
		},
		getResp:      newGetResponse(valueSize),
		large:        large,
		largeGetResp: newGetResponse(large.Size),
	}
}

func (s *echoServer) Put(context.Context, *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	return s.putResp, nil
}

func (s *echoServer) Get(_ context.Context, req *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	if s.large.HasKey(req.GetKey()) {
		return s.largeGetResp, nil
	}
	return s.getResp, nil
}
