// Package stage divides the latency of a request into the stages through which it passes.
//
//	write   unsent, queue, flow control, replication, disk, apply, respond, client and RPC
//	        or, for hosted nodes: unsent, hardware, queueing, code
//	get     unsent, confirm, catch-up, client and RPC
//
// The nodes time the stages in the middle. The first and the last are differences between what the clients and the
// nodes have measured, so the stages of a [Path] add up to the latency that the clients see. Only means add up,
// which is why a [Breakdown] covers either all requests or the slowest 1%, and never a percentile.
package stage
