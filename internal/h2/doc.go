// Package h2 is raftlab's inline server and raw HTTP/2 client for small unary RPCs. They take a
// fraction of grpc-go's CPU time per call, and on the wire their calls are ordinary gRPC over
// HTTP/2 (RFC 9113). This is not a general-purpose server: inline calls bypass grpc-go's stats
// handlers and interceptors, including those that authenticate and authorize.
//
// # Server
//
// The package sits between the clients' connections and grpc-go. Small unary calls of selected
// methods go to a [Service] in batches, without a goroutine per call. All other frames are
// delegated to grpc-go, which is unaware of the inline server:
//
//	client --> serverConn.Read ---other frames--> grpc-go
//	                 |                               |
//	           Service.Begin                         |
//	            Call.Finish                          |
//	          Service.Respond                        |
//	                 v                               v
//	client <-- frameWriter.flush <--frames-- serverConn.Write
//
// grpc-go remains responsible for handshakes, keepalive, health checks and graceful shutdown. A
// Service must repeat whatever checks the server's interceptors make. A call that exceeds the
// [Limits], or whose headers are not obviously valid, is delegated to grpc-go, which rejects it.
// The inline server itself enforces deadlines and the limit on concurrent streams, which it shares
// with grpc-go.
//
// Streams share a connection round robin, one frame at a time. While grpc-go and the inline server
// both have data to send, they alternate. They also share the connection's flow-control windows, so
// the inline server adjusts the WINDOW_UPDATE frames that pass through it. On an unencrypted
// connection, a large response may send up to 32 frames at a time, straight from the service's
// memory.
//
// # Client
//
//	c := h2.NewClient("127.0.0.1:21001", nil)
//	defer c.Close()
//	resp, err := kvv1.NewKVClient(c).Put(ctx, &kvv1.PutRequest{Key: key, Value: value})
//
// Like h2load, the client sends pre-encoded frames. Callers append their frames to a shared buffer,
// and one of them writes it on behalf of all. A single goroutine reads the responses in batches. A
// caller never blocks on the socket, so it returns as soon as its context is done.
//
// [Client.InvokeEncoded] sends a large request from the caller's memory, and lends the caller the
// buffer in which the response was assembled.
//
// A [Pool] opens further connections when the server limits the concurrent streams of each.
package h2
