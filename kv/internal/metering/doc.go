// Package metering counts the RPCs and HTTP requests of a node's clients against the limit on
// memory in flight. Package inflight holds that limit and its policy; this package knows the node's
// methods and the sizes of their messages.
//
// A call begins in [BeginRPC] or in the handler that [WithBufferedBody] returns, and its context
// then carries an inflight.Call. [WithReservations] reserves the request and the response of each
// unary method. Streams and forwarding reserve their own messages, with the sizes that
// [RequestSize] and [EstimateResponseSize] return.
package metering
