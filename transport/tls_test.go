package transport

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
)

// issue signs template with issuer, or with its own key if that is nil.
func issue(t *testing.T, template *x509.Certificate, issuer *tls.Certificate) *tls.Certificate {
	t.Helper()
	public, private, err := ed25519.GenerateKey(rand.Reader)
	require.NoError(t, err)
	template.SerialNumber, template.NotAfter = big.NewInt(1), time.Now().Add(time.Hour)
	if issuer == nil {
		issuer = &tls.Certificate{Leaf: template, PrivateKey: private}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.Leaf, public, issuer.PrivateKey)
	require.NoError(t, err)
	leaf, err := x509.ParseCertificate(der)
	require.NoError(t, err)
	return &tls.Certificate{Certificate: [][]byte{der}, Leaf: leaf, PrivateKey: private}
}

func newCA(t *testing.T) *tls.Certificate {
	t.Helper()
	return issue(t, &x509.Certificate{
		Subject: pkix.Name{CommonName: rand.Text()}, IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
}

func spiffeID(id uint64) *url.URL {
	return &url.URL{Scheme: "spiffe", Host: "example.org", Path: fmt.Sprint("/node/", id)}
}

func hasSPIFFEID(c *x509.Certificate, id uint64) bool {
	return len(c.URIs) == 1 && c.URIs[0].String() == spiffeID(id).String()
}

func TestServiceCertificates(t *testing.T) {
	withDNS := func(id uint64) *x509.Certificate {
		return &x509.Certificate{DNSNames: []string{fmt.Sprint("node", id)}}
	}
	withURI := func(id uint64) *x509.Certificate { return &x509.Certificate{URIs: []*url.URL{spiffeID(id)}} }
	callback := func(err error) func(*tls.Config) {
		return func(c *tls.Config) {
			c.RootCAs, c.InsecureSkipVerify = nil, true
			c.VerifyPeerCertificate = func([][]byte, [][]*x509.Certificate) error { return err }
		}
	}
	for name, test := range map[string]struct {
		template       func(id uint64) *x509.Certificate
		canActAs       func(*x509.Certificate, uint64) bool
		caller, server uint64 // the nodes in the certificates of nodes 1 and 2, if not their own
		foreignCertOf  uint64
		changeAt       uint64
		change         func(*tls.Config)
		problem        string
	}{
		"DNS names":              {template: withDNS},
		"another host":           {template: withDNS, server: 3, problem: "valid for node3, not node2"},
		"caller of another CA":   {template: withDNS, foreignCertOf: 1, problem: "does not trust the CA"},
		"SPIFFE IDs":             {template: withURI, canActAs: hasSPIFFEID},
		"caller with another ID": {template: withURI, canActAs: hasSPIFFEID, caller: 3, problem: "cannot act as node 1"},
		"server with another ID": {template: withURI, canActAs: hasSPIFFEID, server: 3, problem: "cannot act as node 2"},
		"server of another CA":   {template: withURI, canActAs: hasSPIFFEID, foreignCertOf: 2, problem: "unknown authority"},
		"the server verifies":    {template: withURI, canActAs: hasSPIFFEID, changeAt: 2, change: callback(nil)},
		"the server's check fails": {
			template: withDNS, changeAt: 2, change: callback(errors.New("no")), problem: "rejected this client",
		},
		"the caller's check fails": {
			template: withURI, canActAs: hasSPIFFEID, changeAt: 1, change: callback(errors.New("revoked")), problem: "revoked",
		},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.InVirtualTime(t, func(t *testing.T) {
				ca, network := newCA(t), simnet.New(1)
				start := func(id, subject uint64) *testServer {
					issuer := ca
					if test.foreignCertOf == id {
						issuer = newCA(t)
					}
					own := issue(t, test.template(max(id, subject)), issuer)
					config := &tls.Config{Certificates: []tls.Certificate{*own}, RootCAs: x509.NewCertPool()}
					config.RootCAs.AddCert(ca.Leaf)
					if test.changeAt == id {
						test.change(config)
					}
					host := fmt.Sprint("node", id)
					cfg := Config{TLS: config, CanActAs: test.canActAs, Dial: network.Dialer(host)}
					return startServerOn(t, newFakeNode(id), cfg, network.Listen(host+":1"))
				}
				a, b := start(1, test.caller), start(2, test.server)
				a.transport.SetPeers([]Peer{b.peer()})
				assert.Equal(t, test.problem == "", isDelivered(a, b, heartbeat(1, 2)))
				assert.Contains(t, a.peerStats().Problem, test.problem)
			})
		})
	}
}

func TestUnsafeTLSIsRefused(t *testing.T) {
	own, roots := []tls.Certificate{{}}, x509.NewCertPool()
	for want, cfg := range map[string]Config{
		"CanActAs has no effect": {CanActAs: hasSPIFFEID},
		"needs Certificates":     {TLS: &tls.Config{RootCAs: roots}},
		"has GetConfigForClient": {TLS: &tls.Config{
			Certificates: own, RootCAs: roots,
			GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) { return new(tls.Config), nil },
		}},
		"needs RootCAs":          {TLS: &tls.Config{Certificates: own}},
		"needs VerifyConnection": {TLS: &tls.Config{Certificates: own, RootCAs: roots, InsecureSkipVerify: true}},
	} {
		assert.ErrorContains(t, cfg.Validate(), want)
	}
}
