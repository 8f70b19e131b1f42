// Package service makes the client side of a target out of a [Description], so that raftbench can
// measure a store without any code. It speaks gRPC, HTTP and RESP, the protocol of Redis.
//
// A description consists of calls, each of which has one of three forms:
//
//	package.Service/Method JSON    gRPC; without JSON, the fields key and value are filled in
//	PUT /kv/${key} BODY            HTTP; a put without a body sends the value
//	redis SET ${key} ${value}      RESP
//
// A client encodes each request once, as a template, and an operation only fills in its key and
// value. docs/stores.md describes the format for users.
package service
