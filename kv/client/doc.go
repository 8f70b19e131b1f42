// Package client is the Go client for a raftkv cluster.
//
// It finds the leader, retries calls when that is safe, batches concurrent calls, and reports for
// every failed write whether the write may have been applied.
//
//	c, err := client.New(client.Config{Endpoints: []string{"127.0.0.1:21001"}})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	resp, err := c.Put(ctx, []byte("greeting"), []byte("hello"))
//
// # Concurrency and buffers
//
// A [Client] and its sessions are safe for concurrent use. Share one Client among all goroutines of
// a program, so that their calls can be batched.
//
// The client never modifies the keys, values and requests passed to it and does not retain them
// after the call returns, even if the call was canceled. The caller owns every response.
//
// # Errors and outcomes
//
// A failed call returns an [*Error], whose Applied field gives the outcome of a write. It is
// APPLIED_NO only if the write has not taken effect and never will: the node said so, no part of
// the request left this process, the server excluded the request when it closed the connection with
// GOAWAY, or the server does not implement the method. In every other case, such as a timeout after
// the request was sent or a proxy's REFUSED_STREAM, it is APPLIED_UNKNOWN.
//
// A missing key and a compare-and-swap mismatch are regular responses, not errors.
//
// # Retries
//
// The client retries a call that was not applied because the node is not the leader, is shutting
// down, is overloaded or is unreachable. It uses exponential backoff with jitter and continues
// until the context's deadline or, if there is none, for [Config.RetryTimeout]. It then returns the
// last rejection, which is more informative than "deadline exceeded".
//
// A write with an unknown outcome is retried only in a [Session], where the cluster deduplicates
// it. Any other write takes effect at most once, unless a proxy is configured to repeat requests.
//
// A proxy may report a dead node as Internal, Canceled or Unknown. The client treats such an error
// as Unavailable, unless it has details from a node or the call's context is done. It therefore
// retries reads, writes in a session and membership changes, which are idempotent.
//
// # Finding the leader
//
// The first call goes to the first endpoint. A follower forwards writes to the leader and includes
// a leader hint in its response, and later calls go directly to the leader if the client can reach
// it. If a node is unreachable or knows no leader, calls fail over to the next endpoint or member.
// The client refreshes the list of members in the background, so it keeps working even after all of
// its original endpoints have been replaced.
//
// If an endpoint is not the address that its node advertises, the client assumes that it is a proxy
// or a forwarded port and does not bypass it. Reads and writes then stay on the endpoints,
// preferring the one that leads to the leader. [Config.EndpointsOnly] forces this behavior.
//
// # Avoiding failed nodes
//
// After a call finds a node unavailable or times out there, the client avoids that node and probes
// it with reads in the background. The node gets stale reads again once it has served a stale read,
// and all other calls once it has served a linearizable one. Until then, the client ignores leader
// hints that name it, and lets a follower forward the writes. If all nodes have failed, calls try
// them in turn.
//
// A slow node is not a failed one. Rejections because of overload do not count, a probe never
// interrupts a call, and an expired context moves calls off the leader only if the probe fails too.
//
// # Client-side batching
//
// An RPC costs far more than the small operation that it carries. Concurrent calls to Put, Get,
// Delete and CompareAndSwap, including those in sessions, therefore share the messages of one
// stream per connection. The client does not linger to fill a batch. While few batches are in
// flight, a call is sent immediately; otherwise the next batch takes all calls that have arrived in
// the meantime. An operation larger than about 32 KiB gets a unary RPC of its own.
//
// Batching is transparent: each call has its own result, and the calls in a batch are not atomic.
// For atomicity, use [Client.Batch].
package client
