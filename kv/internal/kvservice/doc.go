// Package kvservice implements the KV service, raftlab.kv.v1.KV, on top of a store and a replica.
//
// An operation arrives as a unary RPC (service.go) or in a message on a stream (stream.go). In both
// cases it is validated (validate.go) and becomes a job (job.go). The job of a write completes when
// the replica has applied or rejected it. The job of a read completes when the store is recent
// enough, and the goroutine that sends the response then reads the key.
//
// A write that the replica rejects because this node isn't the leader is passed to package forward.
// Scans are split into pages by package scan, and errors become gRPC statuses in package rpcerror.
//
// The package opens no port. A gRPC server for a [Service] should use the codec of package kvcodec,
// and the tap handle and wrappers of package metering.
package kvservice
