// Package inflight bounds the memory of a node's requests and responses in flight, with one limit
// in bytes for all connections and protocols.
//
// A [Limiter] has a [Conn] for each client connection, and a Conn has a [Call] for each RPC or HTTP
// request. A call holds a fixed number of bytes for its state, and a [Reservation] for each of its
// messages. Ending the call returns all of them, so no error path can leak a reservation.
//
//	if err := call.Begin(conn, inflight.CallBytes); err != nil {
//		return err // reject the call
//	}
//	defer call.End()
//	response, err := call.ReserveResponse(ctx, estimate)
//	...
//	response.Resize(size)
//	call.Send(response)
//
// # Policy
//
// A connection may hold only a multiple of what remains free, so a client that is slow or greedy
// always leaves room for the next one. Network switches share their buffers in this way (Choudhury
// and Hahne, "Dynamic Queue Length Thresholds for Shared-Memory Packet Switches", 1998).
//
// A message that doesn't fit waits, and flow control applies backpressure to its client. A call
// that doesn't fit is rejected with [ErrOverloaded], and so is a request that there is no room to
// wait with.
//
// One request and one response at a time may exceed the limit, which is called the overdraft.
// Connections take it in round-robin order, so messages of any size make progress. Requests and
// responses have an overdraft each, because a call holds its request while it waits for room for
// its response. To rule out deadlocks, a caller that holds a response must not wait for another
// reservation before it has sent that response.
//
// While a connection has to wait or is rejected, the limiter closes other connections whose clients
// have stopped sending a request or reading a response. Every waiting message may depend on the
// call that holds an overdraft, so that call must also make progress by itself, however busy its
// connection is. It is excused only while messages advance that can be queued ahead of it.
//
// # gRPC
//
// grpc-go reveals the size of a request only after it has buffered all of it, and doesn't report
// when a response has been sent. [Credentials] learns both from the HTTP/2 frames, without changing
// them.
package inflight
