package auth

import (
	"cmp"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"time"

	"raftlab/internal/textfile"
)

const (
	caValidity = 10 * 365 * day
	// maxClockSkew backdates new certificates, so that they are valid on hosts whose clocks lag.
	maxClockSkew = time.Hour
)

// CA is a minimal certificate authority for one cluster. It keeps its own key and the certificates
// that it issues in one directory.
type CA struct {
	// CertFile is the path of the CA's certificate, for use as [Files.CA].
	CertFile string

	dir         string
	certificate *x509.Certificate
	key         crypto.Signer
}

// OpenCA loads the CA from the files ca.crt and ca.key in dir. If neither exists, it creates the
// directory and a new CA that is valid for ten years. It fails if only one of the files exists, if
// they are malformed or do not match, or if the CA has expired.
func OpenCA(dir string) (*CA, error) {
	ca := &CA{CertFile: filepath.Join(dir, "ca.crt"), dir: dir}
	keyFile := filepath.Join(dir, "ca.key")
	certPEM, certErr := textfile.ReadFile(ca.CertFile)
	keyPEM, keyErr := textfile.ReadFile(keyFile)
	if errors.Is(certErr, os.ErrNotExist) && errors.Is(keyErr, os.ErrNotExist) {
		return ca, ca.create(keyFile)
	}
	if err := cmp.Or(certErr, keyErr); err != nil {
		return nil, err
	}

	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, fmt.Errorf("%s with %s: %w", ca.CertFile, keyFile, err)
	}
	ca.certificate = pair.Leaf
	ca.key = pair.PrivateKey.(crypto.Signer)
	if expiry := ca.certificate.NotAfter; time.Now().After(expiry) {
		return nil, fmt.Errorf("%s expired on %s", ca.CertFile, expiry.Format(time.DateOnly))
	}
	return ca, nil
}

// create generates and stores a key and a self-signed certificate.
func (ca *CA) create(keyFile string) error {
	if err := os.MkdirAll(ca.dir, 0o700); err != nil {
		return err
	}
	key, err := generateKey(keyFile)
	if err != nil {
		return err
	}

	now := time.Now()
	template := &x509.Certificate{
		Subject:               pkix.Name{CommonName: "raftlab CA"},
		NotBefore:             now.Add(-maxClockSkew),
		NotAfter:              now.Add(caValidity),
		IsCA:                  true,
		BasicConstraintsValid: true,
		KeyUsage:              x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	ca.certificate = template // the certificate is its own issuer
	ca.key = key
	der, err := ca.sign(template, key, ca.CertFile)
	if err != nil {
		return err
	}
	ca.certificate, err = x509.ParseCertificate(der)
	return err
}

// Issue generates a key and a certificate for subject, and writes them to NAME.key and NAME.crt in
// the CA's directory, where NAME is subject.Name. It replaces each existing file atomically. The
// certificate expires after validity, or with the CA if that is earlier.
//
// hosts are the DNS names and IP addresses of a node, for programs that verify host names, such as
// curl. They are ignored for other subjects. Issue fails if it cannot encode the certificate or
// write a file. Concurrent calls must use different names.
func (ca *CA) Issue(subject Identity, hosts []string, validity time.Duration) (Files, error) {
	files := Files{
		Cert: filepath.Join(ca.dir, subject.Name+".crt"),
		Key:  filepath.Join(ca.dir, subject.Name+".key"),
		CA:   ca.CertFile,
	}

	now := time.Now()
	template := &x509.Certificate{
		Subject:     pkix.Name{CommonName: subject.Name},
		NotBefore:   now.Add(-maxClockSkew),
		NotAfter:    now.Add(validity),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if subject.NodeID != 0 {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		template.DNSNames, template.IPAddresses = splitHosts(hosts)
	}
	if ca.certificate.NotAfter.Before(template.NotAfter) {
		template.NotAfter = ca.certificate.NotAfter
	}
	if uri := subject.uri(); uri != "" {
		parsed, err := url.Parse(uri)
		if err != nil {
			return files, err
		}
		template.URIs = []*url.URL{parsed}
	}

	key, err := generateKey(files.Key)
	if err != nil {
		return files, err
	}
	_, err = ca.sign(template, key, files.Cert)
	return files, err
}

// NodeHosts returns the DNS names and IP addresses in the node certificates that the CA's directory
// holds, by node ID, so that the certificates can be renewed. It considers the files node*.crt that
// are named after their subject, and fails if one of them is unreadable or malformed.
func (ca *CA) NodeHosts() (map[uint64][]string, error) {
	names, err := fs.Glob(os.DirFS(ca.dir), "node*.crt")
	if err != nil {
		return nil, err
	}

	hostsByNode := map[uint64][]string{}
	for _, name := range names {
		path := filepath.Join(ca.dir, name)
		content, err := textfile.ReadFile(path)
		if err != nil {
			return nil, err
		}
		block, _ := pem.Decode(content)
		if block == nil {
			return nil, fmt.Errorf("%s contains no certificate: remove or restore the file", path)
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", path, err)
		}

		subject, err := parseIdentity(certificate)
		if err != nil || subject.NodeID == 0 || name != subject.Name+".crt" {
			continue
		}
		hosts := slices.Clone(certificate.DNSNames)
		for _, ip := range certificate.IPAddresses {
			hosts = append(hosts, ip.String())
		}
		hostsByNode[subject.NodeID] = hosts
	}
	return hostsByNode, nil
}

// splitHosts separates DNS names from IP addresses.
func splitHosts(hosts []string) (names []string, ips []net.IP) {
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			ips = append(ips, ip)
		} else {
			names = append(names, host)
		}
	}
	return names, ips
}

// sign creates a certificate for key, writes it to path, and returns its DER encoding.
func (ca *CA) sign(template *x509.Certificate, key crypto.Signer, path string) ([]byte, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, ca.certificate, key.Public(), ca.key)
	if err != nil {
		return nil, err
	}
	return der, writePEM(path, "CERTIFICATE", der, 0o644)
}

// generateKey generates an ECDSA P-256 key and writes it to path.
func generateKey(path string) (crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return key, writePEM(path, "PRIVATE KEY", der, 0o600)
}

// writePEM replaces a file atomically, because a running node may be reloading it.
func writePEM(path, blockType string, der []byte, mode os.FileMode) error {
	tempPath := path + ".new"
	if err := os.WriteFile(tempPath, pem.EncodeToMemory(&pem.Block{Type: blockType, Bytes: der}), mode); err != nil {
		return err
	}
	return os.Rename(tempPath, path)
}
