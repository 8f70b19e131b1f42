// Package h2 makes and answers frequent gRPC calls for a fraction of grpc-go's CPU time. On the wire they are
// calls like all others.
//
// # Server
//
//	server := grpc.NewServer(grpc.Creds(h2.Credentials(insecure.NewCredentials(), h2.Handlers{
//		pb.Store_Get_FullMethodName: h2.Unary(store.Get), // must not block
//	})))
//	pb.RegisterStoreServer(server, store)
//
// The package sits between the clients' connections and grpc-go. Small unary calls of chosen methods go to a
// Service, many at a time, without a goroutine for each. All other frames go to grpc-go, which notices nothing:
//
//	client --> serverConn.Read ---other frames--> grpc-go
//	                 |                               |
//	           Service.Begin                         |
//	            Call.Finish                          |
//	           Service.Answer                        |
//	                 v                               v
//	client <-- link.flush <-----frames------- serverConn.Write
//
// So handshakes, limits, keepalive, health checks and graceful stops are grpc-go's. Its interceptors and
// statistics miss the calls of a Service.
//
// # Client
//
//	c := h2.NewClient("127.0.0.1:21001", nil)
//	defer c.Close()
//	resp, err := kvv1.NewKVClient(c).Put(ctx, &kvv1.PutRequest{Key: key, Value: value})
//
// Like h2load, it sends prepared frames: callers put them into a common buffer, and one of them writes it for
// all; one goroutine reads the answers, many at a time.
//
// Conn.Send makes a call on the caller's goroutine without ever blocking, for messages between nodes.
package h2
