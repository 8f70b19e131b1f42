package auth

import (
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
)

const (
	caValidity   = 10 * 365 * 24 * time.Hour
	maxClockSkew = time.Hour // that clocks may differ
)

// CA signs the certificates of a cluster.
type CA struct {
	CertFile    string // its certificate
	dir         string
	certificate *x509.Certificate
	key         crypto.Signer
}

// OpenCA returns the CA of a folder, ca.crt and ca.key, which it makes if neither is there.
func OpenCA(dir string) (*CA, error) {
	ca := &CA{CertFile: filepath.Join(dir, "ca.crt"), dir: dir}
	keyFile := filepath.Join(dir, "ca.key")
	_, noCertificate := os.Stat(ca.CertFile)
	_, noKey := os.Stat(keyFile)
	if errors.Is(noCertificate, os.ErrNotExist) && errors.Is(noKey, os.ErrNotExist) {
		return ca, ca.create(keyFile)
	}
	pair, err := tls.LoadX509KeyPair(ca.CertFile, keyFile)
	if err != nil {
		return nil, err
	}
	ca.certificate, ca.key = pair.Leaf, pair.PrivateKey.(crypto.Signer)
	if until := ca.certificate.NotAfter; time.Now().After(until) {
		return nil, fmt.Errorf("%s expired on %s", ca.CertFile, until.Format(time.DateOnly))
	}
	return ca, nil
}

func (ca *CA) create(keyFile string) error {
	if err := os.MkdirAll(ca.dir, 0o700); err != nil {
		return err
	}
	key, err := newKey(keyFile)
	if err != nil {
		return err
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: "raftlab CA"},
		NotBefore: now.Add(-maxClockSkew), NotAfter: now.Add(caValidity),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	ca.certificate, ca.key = template, key
	der, err := ca.sign(template, key, ca.CertFile)
	if err != nil {
		return err
	}
	ca.certificate, err = x509.ParseCertificate(der)
	return err
}

// Issue writes a certificate for a holder and its key, in place of earlier ones, as
// NAME.crt and NAME.key. Programs that check host names know a node by hosts, names or IP
// addresses; certificates of others have none.
func (ca *CA) Issue(holder Identity, hosts []string, life time.Duration) (Files, error) {
	f := Files{
		Cert: filepath.Join(ca.dir, holder.Name+".crt"), Key: filepath.Join(ca.dir, holder.Name+".key"),
		CA: ca.CertFile,
	}
	now := time.Now()
	template := &x509.Certificate{
		Subject:   pkix.Name{CommonName: holder.Name},
		NotBefore: now.Add(-maxClockSkew), NotAfter: now.Add(life),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	if holder.NodeID != 0 {
		template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		template.DNSNames, template.IPAddresses = split(hosts)
	}
	if ca.certificate.NotAfter.Before(template.NotAfter) {
		template.NotAfter = ca.certificate.NotAfter
	}
	if uri := holder.uri(); uri != "" {
		parsed, err := url.Parse(uri)
		if err != nil {
			return f, err
		}
		template.URIs = []*url.URL{parsed}
	}
	key, err := newKey(f.Key)
	if err != nil {
		return f, err
	}
	_, err = ca.sign(template, key, f.Cert)
	return f, err
}

// NodeHosts returns the hosts in the certificates of nodes that the folder has, by the nodes' ids.
func (ca *CA) NodeHosts() (map[uint64][]string, error) {
	folder := os.DirFS(ca.dir)
	files, err := fs.Glob(folder, "node*.crt")
	if err != nil {
		return nil, err
	}
	nodes := map[uint64][]string{}
	for _, name := range files {
		file := filepath.Join(ca.dir, name)
		content, err := fs.ReadFile(folder, name)
		if err != nil {
			return nil, err
		}
		block, _ := pem.Decode(content)
		if block == nil {
			return nil, fmt.Errorf("%s has no certificate: remove it, or restore it", file)
		}
		certificate, err := x509.ParseCertificate(block.Bytes)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		if holder, err := parseIdentity(certificate); err == nil && holder.NodeID != 0 && name == holder.Name+".crt" {
			hosts := slices.Clone(certificate.DNSNames)
			for _, ip := range certificate.IPAddresses {
				hosts = append(hosts, ip.String())
			}
			nodes[holder.NodeID] = hosts
		}
	}
	return nodes, nil
}

// split sorts hosts into names and IP addresses.
func split(hosts []string) (names []string, addresses []net.IP) {
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			addresses = append(addresses, ip)
		} else {
			names = append(names, host)
		}
	}
	return names, addresses
}

func (ca *CA) sign(template *x509.Certificate, key crypto.Signer, file string) ([]byte, error) {
	der, err := x509.CreateCertificate(rand.Reader, template, ca.certificate, key.Public(), ca.key)
	if err != nil {
		return nil, err
	}
	return der, writePEM(file, "CERTIFICATE", der, 0o644)
}

func newKey(file string) (crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return key, writePEM(file, "PRIVATE KEY", der, 0o600)
}

// writePEM replaces a file at once: a node may be reading it.
func writePEM(file, kind string, der []byte, mode os.FileMode) error {
	temporary := file + ".new"
	if err := os.WriteFile(temporary, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}), mode); err != nil {
		return err
	}
	return os.Rename(temporary, file)
}
