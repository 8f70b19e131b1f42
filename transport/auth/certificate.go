package auth

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// Files are the PEM files of a certificate, its key and the CA. The first may have
// intermediate certificates behind its own; the last may have several CAs.
type Files struct{ Cert, Key, CA string }

// reloadInterval is the shortest time between two looks at the files.
const reloadInterval = time.Second

// Certificate is one's own certificate and the CA that others are measured by. Its files
// are read again when they change: handshakes use the new ones, connections stay. All
// methods may be called from any goroutine. A nil Certificate stands for plain text.
type Certificate struct {
	files Files // none of a Copy
	log   *slog.Logger

	refusals *refusals

	mu      sync.Mutex
	keys    *keyMaterial
	read    time.Time
	problem string // of the files as they are now; empty when held is up to date
}

// keyMaterial is the content of the files.
type keyMaterial struct {
	content     [3][]byte
	certificate tls.Certificate // empty for a client without one
	holder      Identity
	roots       *x509.CertPool
	caExpiry    time.Time // of the CA that signed the certificate
}

// Load reads the files. It returns nil if none is named. Cert and Key may be missing
// together where clients need no certificate. log may be nil.
func Load(f Files, log *slog.Logger) (*Certificate, error) {
	if f == (Files{}) {
		return nil, nil
	}
	held, err := f.load()
	if err != nil {
		return nil, err
	}
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &Certificate{files: f, log: log, refusals: newHandshakeLog(log), keys: held, read: time.Now()}, nil
}

// Bundle has the content of a certificate's files, its private key too, for a process without
// the files.
type Bundle struct {
	Files   Files // as they are named where they are, for errors
	Content [3][]byte
}

// Bundle returns what the files have now; nil for plain text.
func (c *Certificate) Bundle() *Bundle {
	if c == nil {
		return nil
	}
	return &Bundle{c.files, c.current().content}
}

// Load returns the certificate of a copy, which is not renewed; nil for a nil Copy.
func (c *Bundle) Load() (*Certificate, error) {
	if c == nil {
		return nil, nil
	}
	held, err := c.Files.parse(c.Content)
	if err != nil {
		return nil, err
	}
	log := slog.New(slog.DiscardHandler)
	return &Certificate{log: log, refusals: newHandshakeLog(log), keys: held}, nil
}

func (f Files) load() (*keyMaterial, error) {
	content, err := f.contents()
	if err != nil {
		return nil, err
	}
	return f.parse(content)
}

// Validate refuses files that don't go together. It reads none of them.
func (f Files) Validate() error {
	switch {
	case f == (Files{}):
		return nil
	case f.CA == "":
		return errors.New("tls-ca must be set: it says whom to trust")
	case (f.Cert == "") != (f.Key == ""):
		return errors.New("tls-cert and tls-key must be set together")
	}
	return nil
}

func (f Files) contents() (content [3][]byte, err error) {
	if err := f.Validate(); err != nil {
		return content, err
	}
	for i, file := range []struct{ setting, path string }{{"tls-cert", f.Cert}, {"tls-key", f.Key}, {"tls-ca", f.CA}} {
		if file.path == "" {
			continue
		}
		if content[i], err = os.ReadFile(file.path); err != nil {
			return content, fmt.Errorf("%s: %w", file.setting, err)
		}
	}
	if f.Key == "" {
		return content, nil
	}
	info, err := os.Stat(f.Key)
	if err != nil {
		return content, fmt.Errorf("tls-key: %w", err)
	}
	if mode := info.Mode().Perm(); mode&0o007 != 0 {
		return content, fmt.Errorf("tls-key %s is open to every user of this machine (mode %04o): chmod 600 %s", f.Key, mode,
			f.Key)
	}
	return content, nil
}

func (f Files) parse(content [3][]byte) (h *keyMaterial, err error) {
	h = &keyMaterial{content: content, roots: x509.NewCertPool()}
	if !h.roots.AppendCertsFromPEM(content[2]) {
		return nil, fmt.Errorf("tls-ca %s has no certificate", f.CA)
	}
	if f.Cert == "" {
		h.caExpiry = endOfCA(content[2], nil)
		return h, nil
	}
	if h.certificate, err = tls.X509KeyPair(content[0], content[1]); err != nil {
		return nil, fmt.Errorf("tls-cert %s with tls-key %s: %w", f.Cert, f.Key, err)
	}
	chain := []*x509.Certificate{h.certificate.Leaf}
	for _, der := range h.certificate.Certificate[1:] {
		between, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("tls-cert %s: %w", f.Cert, err)
		}
		chain = append(chain, between)
	}
	h.holder, err = h.verify(chain, x509.ExtKeyUsageClientAuth)
	if err == nil && h.holder.NodeID != 0 {
		_, err = h.verify(chain, x509.ExtKeyUsageServerAuth)
	}
	if err != nil {
		return nil, fmt.Errorf("tls-cert %s: %w", f.Cert, err)
	}
	h.caExpiry = endOfCA(content[2], chain[len(chain)-1])
	return h, nil
}

// endOfCA returns when the CA of a certificate ends; nil means any. Another one in the file may end
// earlier, because it is being replaced.
func endOfCA(file []byte, signed *x509.Certificate) (end time.Time) {
	for block, rest := pem.Decode(file); block != nil; block, rest = pem.Decode(rest) {
		ca, err := x509.ParseCertificate(block.Bytes)
		if err != nil || !ca.NotAfter.After(end) {
			continue
		}
		if signed == nil || signed.Equal(ca) || signed.CheckSignatureFrom(ca) == nil {
			end = ca.NotAfter
		}
	}
	return end
}

// verify returns the holder of a certificate, the first of its chain, if the CA signed it
// for this use.
func (h *keyMaterial) verify(chain []*x509.Certificate, use x509.ExtKeyUsage) (Identity, error) {
	between := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		between.AddCert(certificate)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots: h.roots, Intermediates: between,
		KeyUsages: []x509.ExtKeyUsage{use},
	})
	if err != nil {
		return Identity{}, err
	}
	return parseIdentity(chain[0])
}

// Identity returns the identity in the certificate.
func (c *Certificate) Identity() Identity { return c.current().holder }

// current returns the content of the files, or their last valid content.
func (c *Certificate) current() *keyMaterial {
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now()
	if c.files == (Files{}) || now.Sub(c.read) < reloadInterval {
		return c.keys
	}
	c.read = now
	if err := c.reload(); err == nil {
		c.problem = ""
	} else if text := err.Error(); text != c.problem {
		c.problem = text
		c.log.Error("kept the old certificate", "error", text, "expires", c.keys.expires())
	}
	return c.keys
}

// reload compares contents, since times and sizes may stay the same.
func (c *Certificate) reload() error {
	content, err := c.files.contents()
	if err != nil {
		return err
	}
	same := func(i int) bool { return bytes.Equal(content[i], c.keys.content[i]) }
	if same(0) && same(1) && same(2) {
		return nil
	}
	renewed, err := c.files.parse(content)
	if err != nil {
		return err
	}
	if was, is := c.keys.holder, renewed.holder; was.NodeID != is.NodeID || was.Admin != is.Admin {
		return fmt.Errorf("tls-cert %s is now of %s, not %s", c.files.Cert, is, was)
	}
	c.keys = renewed
	c.log.Info("read the renewed certificate", "expires", renewed.expires())
	return nil
}

func (h *keyMaterial) expires() time.Time {
	if h.certificate.Leaf == nil {
		return time.Time{}
	}
	return h.certificate.Leaf.NotAfter
}

// ServerTLSConfig returns the TLS settings of a port. admit refuses holders of valid certificates;
// nil lets all in. With anonymous a client needs no certificate, but a bad one is refused.
func (c *Certificate) ServerTLSConfig(anonymous bool, admit func(Identity) error) *tls.Config {
	need := tls.RequireAnyClientCert // which VerifyConnection verifies
	if anonymous {
		need = tls.RequestClientCert
	}
	return &tls.Config{
		MinVersion: tls.VersionTLS13,
		ClientAuth: need,
		GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
			return &c.current().certificate, nil
		},
		VerifyConnection: c.verifier(x509.ExtKeyUsageClientAuth, admit),
		// A resumed session would show the client's certificate of its first connection.
		SessionTicketsDisabled: true,
	}
}

// ClientTLSConfig returns the TLS settings of connections to a node; 0 is any node. They accept no
// other server, and any host name: nodes may move.
func (c *Certificate) ClientTLSConfig(node uint64) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, //nolint:gosec // VerifyConnection verifies all but the host name
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return &c.current().certificate, nil
		},
		VerifyConnection: c.verifier(x509.ExtKeyUsageServerAuth, func(server Identity) error {
			if server.NodeID == 0 || node != 0 && !server.CanActAs(node) {
				return fmt.Errorf("the certificate is of %s, not of %s", server, Identity{NodeID: cmp.Or(node, AnyNode)})
			}
			return nil
		}),
	}
}

// verifier verifies the other side by the present CAs.
func (c *Certificate) verifier(use x509.ExtKeyUsage, admit func(Identity) error) func(tls.ConnectionState) error {
	return func(state tls.ConnectionState) error {
		if len(state.PeerCertificates) == 0 {
			return nil // only where ClientAuth allows it
		}
		holder, err := c.current().verify(state.PeerCertificates, use)
		if err == nil && admit != nil {
			err = admit(holder)
		}
		return err
	}
}
