package builtin

import (
	"context"
	"fmt"
	"net"

	"google.golang.org/grpc"

	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// EchoCommand is the raftbench subcommand that runs the echo server in a separate process.
const EchoCommand = "echo-server"

// ServeEcho runs the echo server on lis until ctx is done, and then closes lis and returns nil. The
// server has the gRPC options of a node's client port under cfg, and its gets return valueSize
// bytes. Process-wide settings such as GOGC are left to the caller.
func ServeEcho(ctx context.Context, lis net.Listener, cfg node.Config, valueSize int) error {
	server := grpc.NewServer(node.ClientServerOptions(cfg)...)
	kvv1.RegisterKVServer(server, newEchoServer(valueSize))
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
}

func newEchoServer(valueSize int) *echoServer {
	value := make([]byte, valueSize)
	for i := range value {
		value[i] = byte(i*31 + i>>8)
	}
	// These numbers take as many bytes on the wire as those of a store that has been in use.
	const (
		revision     = 1_000_000
		appliedIndex = 100_000
		version      = 10
	)
	return &echoServer{
		putResp: &kvv1.WriteResponse{
			Revision:       revision,
			AppliedIndex:   appliedIndex,
			Version:        version,
			CreateRevision: revision,
			ModRevision:    revision,
		},
		getResp: &kvv1.GetResponse{
			Revision:       revision,
			AppliedIndex:   appliedIndex,
			Version:        version,
			CreateRevision: revision,
			ModRevision:    revision,
			Found:          true,
			Value:          value,
		},
	}
}

func (s *echoServer) Put(context.Context, *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	return s.putResp, nil
}

func (s *echoServer) Get(context.Context, *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return s.getResp, nil
}
