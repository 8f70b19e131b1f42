// Package listener provides a net.Listener that bounds the memory, CPU time and file descriptors
// that unauthenticated connections can consume, and keeps them from delaying legitimate clients.
//
//	tcp, err := listener.ListenTCP(ctx, addr)
//	...
//	err = server.Serve(listener.New(tcp, config))
//
// # Stages of a connection
//
// A client starts by sending its preface, which is whatever it sends before it waits for the
// server: a TLS ClientHello, the HTTP/2 connection preface with its SETTINGS frame, or the header
// of an HTTP/1 request. A new connection passes through up to three stages:
//
//	reading       a goroutine reads the preface into a small buffer
//	ready         the preface is complete; Accept returns the newest such connection
//	handshaking   with TLS, the server computes its part and waits for the client's
//
// The first two stages form the accept queue, where a connection costs little more than its socket.
// When the queue or the last stage is full, the connection that has been there longest is evicted.
// When file descriptors run low, new connections are closed immediately, so that clients try
// another node.
//
// The listener doesn't take part in the handshake. It relies on the servers of gRPC and net/http
// setting a deadline for the handshake and clearing it afterward.
package listener
