// Package httpapi serves a node's gRPC services over plain HTTP, for clients such as curl.
//
// [RegisterService] exposes each unary method as JSON under its gRPC name, and [HandleKeys] adds a
// REST-style API whose bodies are raw values:
//
//	POST /raftlab.kv.v1.KV/Get   {"key": "aw=="}
//	GET, PUT or DELETE /v1/keys/KEY
//
// Errors use the JSON format and HTTP status codes of the Connect protocol. The package only
// translates between HTTP and protobuf; authorization and request limits are up to the caller.
package httpapi

// ChunkSize is the number of bytes of a response that are written to the client at a time.
const ChunkSize = 48 << 10
