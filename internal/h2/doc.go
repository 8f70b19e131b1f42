// Package h2 is raftlab's fast path for frequent gRPC calls, which takes a fraction of grpc-go's CPU time. On the wire
// they are calls like all others. It is not for other servers: calls on the fast path bypass grpc-go's interceptors,
// including those that authenticate and authorize, and its stats handlers.
//
// # Server
//
// The package sits between the clients' connections and grpc-go. Small unary calls of chosen methods go to a
// Service, many at a time, without a goroutine for each. All other frames go to grpc-go, which notices nothing:
//
//	client --> serverConn.Read ---other frames--> grpc-go
//	                 |                               |
//	           Service.Begin                         |
//	            Call.Finish                          |
//	           Service.Respond                        |
//	                 v                               v
//	client <-- link.flush <-----frames------- serverConn.Write
//
// Handshakes, keepalive, health checks and graceful stops remain grpc-go's. A Service must repeat whatever the server's
// interceptors check. A call that exceeds the Limits, or has headers that are not plainly valid, goes to grpc-go, which
// rejects it. The fast path itself enforces deadlines and the limit on concurrent streams, which it shares with grpc-go.
//
// Streams share a connection by round robin, one frame at a time. While grpc-go and the fast path both have data to
// send, they alternate.
//
// # Client
//
//	c := h2.NewClient("127.0.0.1:21001", nil)
//	defer c.Close()
//	resp, err := kvv1.NewKVClient(c).Put(ctx, &kvv1.PutRequest{Key: key, Value: value})
//
// Like h2load, it sends prepared frames: callers put them into a common buffer, and one of them writes it for
// all; one goroutine reads the answers, many at a time. A caller never waits for the socket, so it returns as soon
// as its context ends.
//
// Conn.Send makes a call on the caller's goroutine without ever blocking, for messages between nodes.
package h2
