// Package builtin implements the benchmark targets that ship with raftlab:
//
//   - raftkv is a raftkv cluster, called with unary RPCs or with client-side batching.
//   - direct is the same cluster in this process, called without gRPC.
//   - echo is a gRPC server that returns constant responses of the same shape. Its throughput is
//     the upper bound for unary RPCs on the same machine.
//   - tcp is a leader and its followers that only move the values, over plain TCP. Its throughput is
//     the reference for large values on the same machine.
//
// They need more than the public target.System offers, such as raftkv's node settings and the
// revisions in its responses, so they implement driver.Backend directly.
package builtin

import (
	"context"
	"net"

	"google.golang.org/grpc"

	"raftlab/bench/internal/driver"
)

// Drivers returns the drivers of all built-in targets, starting with raftkv's.
func Drivers() []*driver.Driver { return []*driver.Driver{Raftkv(), Direct(), Echo(), TCP()} }

// referenceCapabilities are what the targets that store nothing have in common.
var referenceCapabilities = driver.Capabilities{
	ReadyOnStart:     true,
	SteadyOnStart:    true,
	SuspendWhenIdle:  true,
	ReportsRevisions: true,
	Stateless:        true,
	PreventsAmnesia:  true,
}

// dialOptions returns the options that all grpc-go clients have in common.
func dialOptions(c *driver.ClientConfig) []grpc.DialOption {
	var options []grpc.DialOption
	if window := int32(c.Node.GRPCWindow); window > 0 {
		options = append(options, grpc.WithStaticStreamWindowSize(window), grpc.WithStaticConnWindowSize(window))
	}
	if c.Node.GRPCWriteBuffer > 0 {
		options = append(options, grpc.WithWriteBufferSize(int(c.Node.GRPCWriteBuffer)))
	}
	return options
}

// serveInProcess runs serve on a free loopback port, until stop is called. ctx bounds only the start.
func serveInProcess(
	ctx context.Context, serve func(context.Context, net.Listener) error,
) (addr string, stop func() error, err error) {
	lis, err := new(net.ListenConfig).Listen(ctx, "tcp", "127.0.0.1:0")
	if err != nil {
		return "", nil, err
	}
	serveCtx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	done := make(chan error, 1)
	go func() { done <- serve(serveCtx, lis) }()
	stop = func() error {
		cancel()
		return <-done
	}
	return lis.Addr().String(), stop, nil
}
