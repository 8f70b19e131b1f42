// Package auth secures connections with mutual TLS and identifies the other side. One certificate
// authority (CA) signs all certificates of a cluster: those of nodes, administrators and other
// clients.
//
// A client loads its certificate and passes it to gRPC:
//
//	files := auth.Files{Cert: "client.crt", Key: "client.key", CA: "ca.crt"}
//	certificate, err := auth.Load(files, nil)
//	if err != nil {
//		return err
//	}
//	c, err := client.New(client.Config{
//		Endpoints:   endpoints,
//		DialOptions: []grpc.DialOption{certificate.DialOption(0)},
//	})
//
// A certificate's role is given by a URI in its subject alternative names:
//
//	raftlab:node/7     the node with ID 7
//	raftlab:node/any   any node, for a certificate that several nodes share
//	raftlab:admin      an administrator
//	(none)             an ordinary client
//
// Connections verify this identity rather than the host name, so a node can move to another address
// and keep its certificate. They require TLS 1.3. Certificates can come from any issuer; [CA] is a
// minimal one.
package auth
