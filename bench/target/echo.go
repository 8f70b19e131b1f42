package target

import (
	"context"
	"errors"
	"fmt"
	"net"

	"google.golang.org/grpc"

	"raftlab/bench/internal/load"
	"raftlab/internal/dial"
	"raftlab/internal/h2"
	"raftlab/kv/node"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// EchoServer is a KV service without a store: it decodes requests and answers with constants.
type EchoServer struct {
	kvv1.UnimplementedKVServer

	write *kvv1.WriteResponse // shared by all answers, like read
	read  *kvv1.GetResponse
}

// NewEchoServer returns an echo server. Its gets return values of valueSize bytes.
func NewEchoServer(valueSize int) *EchoServer {
	value := make([]byte, valueSize)
	for i := range value {
		value[i] = byte(i*31 + i>>8)
	}
	const revision, index, version = 1_000_000, 100_000, 10 // as many digits as a used store has
	return &EchoServer{
		write: &kvv1.WriteResponse{
			Revision: revision, AppliedIndex: index, Version: version, CreateRevision: revision, ModRevision: revision,
		},
		read: &kvv1.GetResponse{
			Revision: revision, AppliedIndex: index, Version: version, CreateRevision: revision, ModRevision: revision,
			Found: true, Value: value,
		},
	}
}

// Put implements KV.
func (s *EchoServer) Put(context.Context, *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	return s.write, nil
}

// Get implements KV.
func (s *EchoServer) Get(context.Context, *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return s.read, nil
}

// ServeEcho serves an EchoServer on lis until ctx ends, with cfg's settings for the client port, and
// closes lis. Settings of the process, GOGC above all, are up to the caller.
func ServeEcho(ctx context.Context, lis net.Listener, cfg node.Config, valueSize int) error {
	server := grpc.NewServer(node.ClientServerOptions(cfg)...)
	kvv1.RegisterKVServer(server, NewEchoServer(valueSize))
	defer context.AfterFunc(ctx, server.Stop)()
	if err := server.Serve(lis); err != nil && ctx.Err() == nil {
		return fmt.Errorf("echo server: %w", err)
	}
	return nil
}

// connection makes unary calls: a grpc.ClientConn or an h2.Client.
type connection interface {
	grpc.ClientConnInterface
	Close() error
}

// wire drives an echo server by unary calls and no more: messages and call options are made once per
// client.
type wire struct {
	conns   []connection
	options Options
}

func newWire(o Options) (Target, error) {
	t := &wire{options: o}
	options := append(o.dialOptions(), grpc.WithDisableServiceConfig(), grpc.WithDisableRetry())
	for range o.Conns {
		if o.Calls == Prepared {
			t.conns = append(t.conns, h2.NewClient(o.Endpoints[0], nil))
			continue
		}
		conn, err := dial.To(o.Endpoints[0], options...)
		if err != nil {
			return nil, errors.Join(fmt.Errorf("target echo: %w", err), t.Close())
		}
		t.conns = append(t.conns, conn)
	}
	return t, nil
}

func (t *wire) Close() error {
	var errs []error
	for _, c := range t.conns {
		errs = append(errs, c.Close())
	}
	return errors.Join(errs...)
}

func (t *wire) Open(_ context.Context, number int) (load.Sender, error) {
	conn, m := t.conns[number%len(t.conns)], newMessages(t.options)
	return func(ctx context.Context, op *load.Op) load.Result { return m.call(ctx, conn, op) }, nil
}

// messages are those of one client, reused for each call.
type messages struct {
	put     kvv1.PutRequest
	written kvv1.WriteResponse
	get     kvv1.GetRequest
	found   kvv1.GetResponse
	options []grpc.CallOption
}

func newMessages(o Options) *messages {
	limit := int(o.Node.MaxRequestSize)
	m := &messages{options: []grpc.CallOption{
		grpc.StaticMethod(), grpc.MaxCallRecvMsgSize(limit + 1<<20), grpc.MaxCallSendMsgSize(limit),
	}}
	m.get.Consistency = o.read.Consistency()
	return m
}

func (m *messages) call(ctx context.Context, conn connection, op *load.Op) load.Result {
	if op.Kind == load.Get {
		m.get.Key = op.Key
		return result(&m.found, conn.Invoke(ctx, kvv1.KV_Get_FullMethodName, &m.get, &m.found, m.options...))
	}
	m.put.Key, m.put.Value = op.Key, op.Value
	err := conn.Invoke(ctx, kvv1.KV_Put_FullMethodName, &m.put, &m.written, m.options...)
	return load.Result{ModRevision: m.written.ModRevision, Err: err}
}

// leader returns the leader that the response to the last call named, or nil if it named none.
func (m *messages) leader(op *load.Op) *kvv1.NotLeader {
	if op.Kind == load.Get {
		return m.found.GetLeader()
	}
	return m.written.GetLeader()
}
