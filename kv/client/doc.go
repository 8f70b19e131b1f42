// Package client is the Go client of a raftlab cluster. It finds the leader, retries calls
// when this is safe, and reports for every failed write whether it may have been applied.
//
//	c, err := client.New(client.Config{Endpoints: []string{"127.0.0.1:21001"}})
//	defer c.Close()
//	w, err := c.Put(ctx, []byte("greeting"), []byte("hello"))
//
// # Outcomes
//
// A failed call returns an *Error. Its field Applied is APPLIED_NO only if the write has no
// effect now or later: the node says so, no part of the request left this process, or the
// server's gRPC library refused the request. Otherwise it is APPLIED_UNKNOWN. A missing key
// and a compare-and-swap mismatch are answers, not errors.
//
// # Retries
//
// The client retries a call that was not applied if the node doesn't lead, is stopping, is
// overloaded or is unreachable, until the context ends or Config.RetryTimeout is over. It then
// returns the last refusal, which explains more than "deadline exceeded". It retries writes
// with an unknown outcome only in a [Session]: the cluster applies those once.
//
// # Finding the leader
//
// The first call goes to the first endpoint. A follower forwards writes and names the leader,
// and later calls go there directly if the client can reach it. If a node is unreachable or
// knows no leader, they go to the next endpoint or member. The client updates the members in
// the background, so it still works when all its endpoints are gone.
//
// If an endpoint isn't the address that its node advertises, it is a proxy or a forwarded port,
// and the client doesn't go around it: reads and writes stay on the endpoints, at the one that
// leads to the leader if there is one. Config.EndpointsOnly asks for this with any endpoints.
//
// # Gathering
//
// An RPC costs far more than the small operation in it. Therefore concurrent calls of Put,
// Get, Delete and CompareAndSwap, also in sessions, share the messages of a stream to the
// node. A call never waits for others: while few messages are in flight it is sent at once,
// and the next message takes all calls that arrived in the meantime. Calls with 32 KiB or
// more use their own RPCs.
package client
