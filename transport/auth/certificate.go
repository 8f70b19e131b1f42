package auth

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"sync"
	"time"
)

// reloadInterval is the minimum time between two reads of a certificate's files.
const reloadInterval = time.Second

// Certificate holds a process's own certificate and the CAs against which it verifies others. It is
// safe for concurrent use.
//
// A Certificate reloads its files when it is used, at most once per second, so they can be rotated
// without a restart. New handshakes use the new files, and established connections are unaffected.
// If the new files are invalid or have another node ID or role, it logs an error and keeps the
// previous ones.
//
// A nil *Certificate stands for plaintext. It may be used with Bundle and with the methods that
// return gRPC options or credentials.
type Certificate struct {
	files Files // zero if loaded from a Bundle
	log   *slog.Logger

	mu          sync.Mutex
	keys        *keyMaterial
	lastReload  time.Time
	reloadError string // the last error that was logged; empty if keys matches the files
}

// Load reads and verifies a certificate. If f is the zero value, it returns nil and no error, which
// means plaintext. A client that needs no certificate of its own may set only f.CA. log receives
// reloads, expiry warnings and failed handshakes, and may be nil.
//
// Load fails if a file is missing or malformed, if all users can access the key, if the key does
// not match the certificate, or if the certificate has expired or was not signed by a CA in f.CA.
func Load(f Files, log *slog.Logger) (*Certificate, error) {
	if f == (Files{}) {
		return nil, nil
	}
	content, err := f.read()
	if err != nil {
		return nil, err
	}
	keys, err := f.parse(content)
	if err != nil {
		return nil, err
	}
	return newCertificate(f, keys, log), nil
}

func newCertificate(f Files, keys *keyMaterial, log *slog.Logger) *Certificate {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &Certificate{
		files:      f,
		log:        log,
		keys:       keys,
		lastReload: time.Now(),
	}
}

// Bundle is a serializable copy of a certificate, for a process that cannot read its files. It
// includes the private key, so treat it as a secret.
type Bundle struct {
	// Files holds the original paths, for use in error messages.
	Files Files
	// Content holds the contents of the files.
	Content PEM
}

// Bundle returns the current contents of the certificate's files, or nil if c is nil. The caller
// must not modify the byte slices.
func (c *Certificate) Bundle() *Bundle {
	if c == nil {
		return nil
	}
	return &Bundle{Files: c.files, Content: c.current().content}
}

// Load returns the certificate in the bundle, or nil if b is nil. It verifies the contents as the
// function [Load] does. The certificate is never reloaded and logs nothing.
func (b *Bundle) Load() (*Certificate, error) {
	if b == nil {
		return nil, nil
	}
	keys, err := b.Files.parse(b.Content)
	if err != nil {
		return nil, err
	}
	return newCertificate(Files{}, keys, nil), nil
}

// Identity returns the subject of the certificate, or the zero Identity if there is only a CA.
func (c *Certificate) Identity() Identity { return c.current().identity }

// current reloads the files if that is due, and returns their latest valid content.
func (c *Certificate) current() *keyMaterial {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.files == (Files{}) || now.Sub(c.lastReload) < reloadInterval {
		return c.keys
	}

	c.lastReload = now
	if err := c.reloadLocked(); err == nil {
		c.reloadError = ""
	} else if message := err.Error(); message != c.reloadError {
		c.reloadError = message
		c.log.Error("failed to reload the certificate, keeping the previous one",
			"error", message, "expires", c.keys.expiry())
	}
	return c.keys
}

// reloadLocked replaces c.keys if the files have changed. It compares their contents, because a
// change need not affect the modification time or the size.
func (c *Certificate) reloadLocked() error {
	content, err := c.files.read()
	if err != nil {
		return err
	}
	old := c.keys.content
	if bytes.Equal(content.Cert, old.Cert) && bytes.Equal(content.Key, old.Key) && bytes.Equal(content.CA, old.CA) {
		return nil
	}

	keys, err := c.files.parse(content)
	if err != nil {
		return err
	}
	if previous := c.keys.identity; previous.NodeID != keys.identity.NodeID || previous.Admin != keys.identity.Admin {
		return fmt.Errorf("tls-cert %s now belongs to %s, not to %s", c.files.Cert, keys.identity, previous)
	}
	c.keys = keys
	c.log.Info("reloaded the certificate", "expires", keys.expiry())
	return nil
}

// ServerTLSConfig returns a new TLS configuration for a server. Clients must present a certificate
// from a trusted CA. With allowAnonymous they may also present none, but an invalid certificate is
// still rejected.
//
// If authorize is not nil, it is called with the identity in each valid client certificate, and an
// error from it fails the handshake. It is not called for anonymous clients.
func (c *Certificate) ServerTLSConfig(allowAnonymous bool, authorize func(Identity) error) *tls.Config {
	clientAuth := tls.RequireAnyClientCert // VerifyConnection verifies it against the current CAs
	if allowAnonymous {
		clientAuth = tls.RequestClientCert
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		ClientAuth: clientAuth,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return &c.current().certificate, nil
		},
		VerifyConnection: c.verifier(x509.ExtKeyUsageClientAuth, authorize),
		// A resumed session would keep using the client certificate from its first connection.
		SessionTicketsDisabled: true,
	}
}

// ClientTLSConfig returns a new TLS configuration for connections to the node with the given ID, or
// to any node if the ID is zero. The handshake fails for any other server. The host name is not
// verified, because nodes may move.
func (c *Certificate) ClientTLSConfig(nodeID uint64) *tls.Config {
	authorize := func(server Identity) error {
		isWrongNode := nodeID != 0 && !server.CanActAs(nodeID)
		if server.NodeID == 0 || isWrongNode {
			expected := Identity{NodeID: cmp.Or(nodeID, AnyNode)}
			return fmt.Errorf("the certificate belongs to %s, not to %s", server, expected)
		}
		return nil
	}
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies everything but the host name
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &c.current().certificate, nil
		},
		VerifyConnection: c.verifier(x509.ExtKeyUsageServerAuth, authorize),
	}
}

// verifier returns a VerifyConnection callback that checks the other side against the CAs that are
// current at the time of the handshake.
func (c *Certificate) verifier(usage x509.ExtKeyUsage, authorize func(Identity) error) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return nil // crypto/tls gets here only if ClientAuth allows anonymous clients
		}
		identity, err := c.current().verify(state.PeerCertificates, usage)
		if err == nil && authorize != nil {
			err = authorize(identity)
		}
		return err
	}
}
