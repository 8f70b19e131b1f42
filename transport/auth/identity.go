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

// Identity is the subject of a certificate: a node, an administrator or an ordinary client. The
// zero Identity is a client without a certificate.
type Identity struct {
	// NodeID is the ID of a node, [AnyNode], or zero if the subject is not a node.
	NodeID uint64
	// Admin is true for an administrator.
	Admin bool
	// Name is the certificate's common name. It grants no permissions.
	Name string
}

// AnyNode is the node ID in a certificate that several nodes share. Raft reserves this ID, so no
// real node has it.
const AnyNode = math.MaxUint64

// AdminURI is the URI that marks an administrator's certificate.
const AdminURI = "raftlab:admin"

const (
	nodeURIPrefix = "raftlab:node/"
	anyNodeURI    = nodeURIPrefix + "any"
)

// NodeURI returns the URI that marks the certificate of the given node, or of [AnyNode].
func NodeURI(id uint64) string {
	if id == AnyNode {
		return anyNodeURI
	}
	return nodeURIPrefix + strconv.FormatUint(id, 10)
}

// CanActAs reports whether the identity is valid for the node with the given ID.
func (i Identity) CanActAs(nodeID uint64) bool {
	return nodeID != 0 && (i.NodeID == nodeID || i.NodeID == AnyNode)
}

// String describes the identity for use in a sentence, such as "node 7".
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

// uri returns the URI for the identity's role, or "" for an ordinary client.
func (i Identity) uri() string {
	switch {
	case i.NodeID != 0:
		return NodeURI(i.NodeID)
	case i.Admin:
		return AdminURI
	}
	return ""
}

// parseIdentity returns the subject of a certificate. It rejects a certificate that has several
// raftlab URIs, or one that is not in canonical form.
func parseIdentity(certificate *x509.Certificate) (Identity, error) {
	id := Identity{Name: certificate.Subject.CommonName}
	for _, parsed := range certificate.URIs {
		if parsed.Scheme != "raftlab" {
			continue
		}
		uri := parsed.String()
		if id.uri() != "" {
			return Identity{}, fmt.Errorf("the certificate has two identities, %s and %s", id.uri(), uri)
		}

		switch uri {
		case AdminURI:
			id.Admin = true
		case anyNodeURI:
			id.NodeID = AnyNode
		default:
			id.NodeID, _ = strconv.ParseUint(strings.TrimPrefix(uri, nodeURIPrefix), 10, 64) // checked below
		}
		if id.uri() != uri {
			return Identity{}, fmt.Errorf("the certificate has the URI %s, which is neither %s nor %sID",
				uri, AdminURI, nodeURIPrefix)
		}
	}
	return id, nil
}

// IdentityFromContext returns the identity of the caller of an RPC, given the handler's context. It
// returns the zero Identity if the caller presented no certificate.
func IdentityFromContext(ctx context.Context) Identity {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return Identity{}
	}
	tlsInfo, _ := p.AuthInfo.(credentials.TLSInfo)
	return IdentityFromTLS(&tlsInfo.State)
}

// IdentityFromTLS returns the identity of the other side of a TLS connection. It returns the zero
// Identity if state is nil or that side presented no certificate.
//
// Like [IdentityFromContext], it does not verify the certificate. The connection must
// have been established with a configuration or with credentials from a [Certificate].
func IdentityFromTLS(state *tls.ConnectionState) Identity {
	if state == nil || len(state.PeerCertificates) == 0 {
		return Identity{}
	}
	id, _ := parseIdentity(state.PeerCertificates[0]) // an error would have failed the handshake
	return id
}
