// Package auth secures connections with TLS and identifies their peers. One CA signs all
// certificates of a cluster, for nodes, administrators and other clients.
//
//	certificate, err := auth.Load(auth.Files{Cert: "client.crt", Key: "client.key", CA: "ca.crt"}, nil)
//	c, err := client.New(client.Config{Endpoints: endpoints, DialOptions: []grpc.DialOption{certificate.Dial(0)}})
package auth

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math"
	"strconv"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/peer"
)

// Identity is the holder of a certificate: a node or an administrator by its URI, or else
// another client. The zero Identity is a client without a certificate.
type Identity struct {
	NodeID uint64 // id of the node, or AnyNode; 0 for others
	Admin  bool
	Name   string // common name, for messages
}

// AnyNode is the id in a certificate that several nodes share. Raft gives it to no node.
const AnyNode = math.MaxUint64

// The URIs of certificates.
const (
	AdminURI   = "raftlab:admin"
	nodePrefix = "raftlab:node/"
	anyNodeURI = nodePrefix + "any"
)

// NodeURI returns the URI of a node.
func NodeURI(id uint64) string {
	if id == AnyNode {
		return anyNodeURI
	}
	return nodePrefix + strconv.FormatUint(id, 10)
}

// CanActAs reports whether the holder may be the node with an id.
func (i Identity) CanActAs(node uint64) bool {
	return node != 0 && (i.NodeID == node || i.NodeID == AnyNode)
}

// String names the holder in an error.
func (i Identity) String() string {
	switch {
	case i.NodeID == AnyNode:
		return "any node"
	case i.NodeID != 0:
		return fmt.Sprintf("node %d", i.NodeID)
	case i.Admin:
		return fmt.Sprintf("administrator %q", i.Name)
	case i.Name != "":
		return fmt.Sprintf("client %q", i.Name)
	}
	return "a client without a certificate"
}

// uri is empty for other clients.
func (i Identity) uri() string {
	switch {
	case i.NodeID != 0:
		return NodeURI(i.NodeID)
	case i.Admin:
		return AdminURI
	}
	return ""
}

// parseIdentity reads the URIs of a certificate. One certificate has one holder.
func parseIdentity(certificate *x509.Certificate) (Identity, error) {
	id := Identity{Name: certificate.Subject.CommonName}
	for _, uri := range certificate.URIs {
		if uri.Scheme != "raftlab" {
			continue
		}
		if id.uri() != "" {
			return Identity{}, fmt.Errorf("the certificate is of %s and of %s", id.uri(), uri)
		}
		number, _ := strings.CutPrefix(uri.String(), nodePrefix)
		id.NodeID, _ = strconv.ParseUint(number, 10, 64) // 0 of an administrator
		if uri.String() == anyNodeURI {
			id.NodeID = AnyNode
		}
		id.Admin = uri.String() == AdminURI
		if id.uri() != uri.String() {
			return Identity{}, fmt.Errorf("the certificate is of %s, which is neither %s nor %sID", uri, AdminURI, nodePrefix)
		}
	}
	return id, nil
}

// IdentityFromContext returns the identity of an RPC's caller.
func IdentityFromContext(ctx context.Context) Identity {
	if p, ok := peer.FromContext(ctx); ok {
		return IdentityFromAuthInfo(p.AuthInfo)
	}
	return Identity{}
}

// IdentityFromAuthInfo returns the identity of the client on a connection of gRPC.
func IdentityFromAuthInfo(info credentials.AuthInfo) Identity {
	secure, _ := info.(credentials.TLSInfo)
	return IdentityFromTLS(&secure.State)
}

// IdentityFromTLS returns the identity of the peer of an accepted connection.
func IdentityFromTLS(state *tls.ConnectionState) Identity {
	if state == nil || len(state.PeerCertificates) == 0 {
		return Identity{}
	}
	id, _ := parseIdentity(state.PeerCertificates[0]) // verified by the handshake
	return id
}
