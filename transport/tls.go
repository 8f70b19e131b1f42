package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	grpcpeer "google.golang.org/grpc/peer"

	"raftlab/transport/auth"
)

// peerTLS is mutual TLS between nodes, from Config.TLS or Config.Certificate. Nil stands for plaintext.
type peerTLS struct {
	server *tls.Config
	client func(serverID uint64) *tls.Config
	// authorize returns an error unless the verified certificate of the other side is valid for the node.
	authorize func(state *tls.ConnectionState, nodeID uint64) error
}

func newPeerTLS(cfg Config) *peerTLS {
	switch {
	case cfg.Certificate != nil:
		return &peerTLS{
			server: cfg.Certificate.ServerTLSConfig(false, requireNode),
			client: cfg.Certificate.ClientTLSConfig,
			authorize: func(state *tls.ConnectionState, nodeID uint64) error {
				if caller := auth.IdentityFromTLS(state); !caller.CanActAs(nodeID) {
					return fmt.Errorf("%s cannot act as node %d", caller, nodeID)
				}
				return nil
			},
		}
	case cfg.TLS != nil:
		own := serviceTLS{base: cfg.TLS.Clone(), canActAs: cfg.CanActAs}
		return &peerTLS{server: own.server(), client: own.client, authorize: own.authorize}
	}
	return nil
}

// requireNode restricts the peer port to callers with a node certificate.
func requireNode(caller auth.Identity) error {
	if caller.NodeID == 0 {
		return fmt.Errorf("%s is not a node: only nodes may connect to the peer port", caller)
	}
	return nil
}

func (p *peerTLS) clientCredentials(serverID uint64) credentials.TransportCredentials {
	if p == nil {
		return insecure.NewCredentials()
	}
	return auth.ClientCredentials(p.client(serverID))
}

// authenticate returns an error if TLS is enabled and the caller's certificate is not valid for the
// node ID that the caller claims.
func (t *Transport) authenticate(ctx context.Context, from uint64) error {
	if t.tls == nil {
		return nil
	}
	var info credentials.TLSInfo
	if caller, ok := grpcpeer.FromContext(ctx); ok {
		info, _ = caller.AuthInfo.(credentials.TLSInfo)
	}
	if err := t.tls.authorize(&info.State, from); err != nil {
		return t.reject(from, deniedf("%v", err))
	}
	return nil
}

// serviceTLS derives both sides of mutual TLS from a service's own configuration.
type serviceTLS struct {
	base     *tls.Config
	canActAs func(*x509.Certificate, uint64) bool // may be nil
}

// checkTLS returns an error if the configuration would let nobody in, or anybody.
func (c Config) checkTLS() error {
	switch {
	case c.TLS == nil && c.CanActAs != nil:
		return errors.New("transport: Config.CanActAs has no effect without Config.TLS")
	case c.TLS == nil:
		return nil
	case c.Certificate != nil:
		return errors.New("transport: Config.TLS and Config.Certificate are both set, but only one may be")
	case len(c.TLS.Certificates) == 0 && (c.TLS.GetCertificate == nil || c.TLS.GetClientCertificate == nil):
		return errors.New("transport: Config.TLS needs Certificates, or both GetCertificate and GetClientCertificate")
	case c.TLS.GetConfigForClient != nil:
		return errors.New("transport: Config.TLS has GetConfigForClient, which would replace the check of the " +
			"caller; rotate certificates with GetCertificate, and CAs with VerifyConnection")
	case c.TLS.InsecureSkipVerify && c.TLS.VerifyConnection == nil && c.TLS.VerifyPeerCertificate == nil:
		return errors.New("transport: Config.TLS has InsecureSkipVerify, so it needs VerifyConnection or " +
			"VerifyPeerCertificate; to ignore only the host name, set RootCAs and Config.CanActAs instead")
	case !c.TLS.InsecureSkipVerify && c.TLS.RootCAs == nil:
		return errors.New("transport: Config.TLS needs RootCAs, or else any public CA could admit a peer")
	}
	return nil
}

func (s serviceTLS) server() *tls.Config {
	cfg := s.base.Clone()
	cfg.ClientCAs = cmp.Or(cfg.ClientCAs, cfg.RootCAs)
	cfg.ClientAuth = tls.RequireAndVerifyClientCert
	if cfg.ClientCAs == nil {
		cfg.ClientAuth = tls.RequireAnyClientCert // checkTLS has made sure that a callback verifies it
	}
	cfg.SessionTicketsDisabled = true // a resumed session skips VerifyPeerCertificate
	return cfg
}

func (s serviceTLS) client(serverID uint64) *tls.Config {
	cfg := s.base.Clone()
	if len(cfg.Certificates) == 1 && cfg.GetClientCertificate == nil {
		// crypto/tls would withhold a certificate from another CA, and the error would say that there is none.
		cfg.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &cfg.Certificates[0], nil
		}
	}
	if s.canActAs == nil {
		return cfg
	}
	// crypto/tls can't verify a chain without a host name, which a certificate for a SPIFFE ID lacks.
	cfg.InsecureSkipVerify, cfg.VerifyPeerCertificate = true, nil
	cfg.VerifyConnection = func(state tls.ConnectionState) error {
		if err := s.verifyServer(state); err != nil {
			return err
		}
		return s.authorize(&state, serverID)
	}
	return cfg
}

// verifyServer does what crypto/tls would do with s.base, except that it ignores the host name.
func (s serviceTLS) verifyServer(state tls.ConnectionState) (err error) {
	var raw [][]byte
	options := x509.VerifyOptions{Roots: s.base.RootCAs, Intermediates: x509.NewCertPool()}
	for _, certificate := range state.PeerCertificates {
		raw = append(raw, certificate.Raw)
		options.Intermediates.AddCert(certificate)
	}
	if !s.base.InsecureSkipVerify {
		state.VerifiedChains, err = state.PeerCertificates[0].Verify(options)
	}
	if err == nil && s.base.VerifyPeerCertificate != nil {
		err = s.base.VerifyPeerCertificate(raw, state.VerifiedChains)
	}
	if err == nil && s.base.VerifyConnection != nil {
		err = s.base.VerifyConnection(state)
	}
	return err
}

func (s serviceTLS) authorize(state *tls.ConnectionState, nodeID uint64) error {
	if len(state.PeerCertificates) == 0 { // the server was created without ServerOptions
		return errors.New("the peer has presented no certificate")
	}
	if leaf := state.PeerCertificates[0]; s.canActAs != nil && !s.canActAs(leaf, nodeID) {
		return fmt.Errorf("the certificate of %q, with the DNS names %q and the URIs %q, cannot act as node %d",
			leaf.Subject, leaf.DNSNames, leaf.URIs, nodeID)
	}
	return nil
}
