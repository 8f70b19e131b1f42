package auth

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"time"

	"raftlab/internal/textfile"
)

// Files holds the paths of the PEM files that make up a [Certificate]. Errors refer to them by the
// names of the corresponding flags: tls-cert, tls-key and tls-ca. A file may begin with the byte order
// mark of UTF-8 or UTF-16.
type Files struct {
	// Cert holds the certificate, optionally followed by intermediate certificates.
	Cert string
	// Key holds the private key. It must not be accessible to all users of the machine.
	Key string
	// CA holds the certificates of one or more trusted CAs.
	CA string
}

// Validate returns an error if the combination of paths is incomplete. Valid combinations are all
// three paths, only CA, and none. Validate does not read the files.
func (f Files) Validate() error {
	switch {
	case f == (Files{}):
		return nil
	case f.CA == "":
		return errors.New("tls-ca must be set, because it is needed to verify the other side")
	case (f.Cert == "") != (f.Key == ""):
		return errors.New("tls-cert and tls-key must be set together")
	}
	return nil
}

// PEM holds the contents of the [Files] with the same field names.
type PEM struct {
	// Cert is the certificate chain, or empty if there is only a CA.
	Cert []byte
	// Key is the private key, or empty if there is only a CA.
	Key []byte
	// CA is the list of trusted CA certificates.
	CA []byte
}

// read returns the contents of the files.
func (f Files) read() (PEM, error) {
	if err := f.Validate(); err != nil {
		return PEM{}, err
	}

	var content PEM
	for _, file := range []struct {
		flag, path string
		content    *[]byte
	}{
		{flag: "tls-cert", path: f.Cert, content: &content.Cert},
		{flag: "tls-key", path: f.Key, content: &content.Key},
		{flag: "tls-ca", path: f.CA, content: &content.CA},
	} {
		if file.path == "" {
			continue
		}
		data, err := textfile.ReadFile(file.path)
		if err != nil {
			// The error omits the value, which may be a key instead of its path.
			return PEM{}, fmt.Errorf("%s must be the path of a readable file: %w", file.flag, errors.Unwrap(err))
		}
		*file.content = data
	}

	if f.Key != "" {
		if err := checkKeyPermissions(f.Key); err != nil {
			return PEM{}, err
		}
	}
	return content, nil
}

// checkKeyPermissions rejects a key that all users can access. Group access is allowed, because
// Kubernetes mounts secrets that way.
func checkKeyPermissions(path string) error {
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("tls-key: %w", err)
	}
	if mode := info.Mode().Perm(); mode&0o007 != 0 {
		return fmt.Errorf("tls-key %s is accessible to all users (mode %04o): run chmod 600 %s", path, mode, path)
	}
	return nil
}

// keyMaterial is the parsed content of one version of the files. It is immutable.
type keyMaterial struct {
	content     PEM
	certificate tls.Certificate // empty if there is only a CA
	identity    Identity
	roots       *x509.CertPool
	caExpiry    time.Time // of the CA that signed the certificate
}

// parse parses the contents of the files, and verifies the certificate against the CAs.
func (f Files) parse(content PEM) (*keyMaterial, error) {
	keys := &keyMaterial{content: content, roots: x509.NewCertPool()}
	if !keys.roots.AppendCertsFromPEM(content.CA) {
		return nil, fmt.Errorf("tls-ca %s contains no certificate", f.CA)
	}
	if f.Cert == "" {
		keys.caExpiry = findCAExpiry(content.CA, nil)
		return keys, nil
	}

	var err error
	if keys.certificate, err = tls.X509KeyPair(content.Cert, content.Key); err != nil {
		return nil, fmt.Errorf("tls-cert %s with tls-key %s: %w", f.Cert, f.Key, err)
	}
	chain := []*x509.Certificate{keys.certificate.Leaf}
	for _, der := range keys.certificate.Certificate[1:] {
		intermediate, err := x509.ParseCertificate(der)
		if err != nil {
			return nil, fmt.Errorf("tls-cert %s: %w", f.Cert, err)
		}
		chain = append(chain, intermediate)
	}

	// Every subject acts as a client, and nodes also act as servers.
	keys.identity, err = keys.verify(chain, x509.ExtKeyUsageClientAuth)
	if err == nil && keys.identity.NodeID != 0 {
		_, err = keys.verify(chain, x509.ExtKeyUsageServerAuth)
	}
	if err != nil {
		return nil, fmt.Errorf("tls-cert %s: %w", f.Cert, err)
	}
	keys.caExpiry = findCAExpiry(content.CA, chain[len(chain)-1])
	return keys, nil
}

// findCAExpiry returns the latest expiry among the CAs that signed a certificate, or among all CAs
// if the certificate is nil. Other CAs do not matter: during a rotation, the file also holds an old
// CA that is about to expire.
func findCAExpiry(caPEM []byte, certificate *x509.Certificate) time.Time {
	var expiry time.Time
	for block, rest := pem.Decode(caPEM); block != nil; block, rest = pem.Decode(rest) {
		ca, err := x509.ParseCertificate(block.Bytes)
		if err != nil || !ca.NotAfter.After(expiry) {
			continue
		}
		if certificate == nil || certificate.Equal(ca) || certificate.CheckSignatureFrom(ca) == nil {
			expiry = ca.NotAfter
		}
	}
	return expiry
}

// verify checks that a chain leads to a trusted CA and permits the given usage. It returns the
// identity of the leaf, chain[0].
func (k *keyMaterial) verify(chain []*x509.Certificate, usage x509.ExtKeyUsage) (Identity, error) {
	intermediates := x509.NewCertPool()
	for _, certificate := range chain[1:] {
		intermediates.AddCert(certificate)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{
		Roots:         k.roots,
		Intermediates: intermediates,
		KeyUsages:     []x509.ExtKeyUsage{usage},
	})
	if err != nil {
		return Identity{}, err
	}
	return parseIdentity(chain[0])
}

// expiry returns when the certificate expires, or the zero time if there is only a CA.
func (k *keyMaterial) expiry() time.Time {
	if k.certificate.Leaf == nil {
		return time.Time{}
	}
	return k.certificate.Leaf.NotAfter
}
