package service

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"

	"raftlab/bench/target"
	"raftlab/internal/h2"
)

// endpoint describes how to reach one node.
type endpoint struct {
	address       string      // host:port
	statusAddress string      // where Status.Call goes; empty if that is unknown
	tls           *tls.Config // nil for plaintext
}

// resolveEndpoints applies the settings to the endpoints. As with etcdctl, the scheme decides
// whether to use TLS, and a plain host:port uses it if a certificate or a CA is configured.
func (n *nodes) resolveEndpoints() error {
	config, hasFiles, err := n.tlsConfig()
	if err != nil {
		return err
	}
	settings := n.connection.Settings
	schemes := n.service.schemes()
	serverName := settingValue(settings, "server-name")
	hasTLSSettings := cmp.Or(settingValue(settings, "cacert"), settingValue(settings, "cert"), serverName) != ""
	for _, rawURL := range n.connection.Endpoints {
		scheme, address := target.SplitEndpoint(rawURL)
		if scheme == schemes[0] && hasTLSSettings {
			return fmt.Errorf("cacert, cert and server-name have no effect on %s: use %s://%s", rawURL, schemes[1], address)
		}
		e := endpoint{address: address}
		if scheme == schemes[1] || scheme == "" && (hasFiles || serverName != "") {
			e.tls = config
		}
		if e.statusAddress, err = n.statusAddress(rawURL, address); err != nil {
			return err
		}
		n.endpoints = append(n.endpoints, e)
	}

	hasPlaintext := slices.ContainsFunc(n.endpoints, func(e endpoint) bool { return e.tls == nil })
	switch {
	case config.InsecureSkipVerify && hasPlaintext:
		return fmt.Errorf("--insecure (skip-verify=true) has no effect without TLS: omit it for plaintext, "+
			"or start the endpoints with %s://", schemes[1])
	case config.InsecureSkipVerify && settingValue(settings, "cacert") != "":
		return errors.New("cacert has no effect with --insecure (skip-verify=true): omit one of them")
	}
	return nil
}

// statusAddress returns the address that serves a node's status, or "" if that is unknown.
func (n *nodes) statusAddress(rawURL, address string) (string, error) {
	text := n.service.description.Status.Port
	if text.IsZero() {
		return address, nil
	}
	port := settingValue(n.connection.Settings, "status-port")
	if port == "" || port == "0" {
		nodeScope := n.scope
		nodeScope.endpoint = rawURL
		var err error
		if port, err = nodeScope.expand(text.Value, nil); err != nil {
			if n.connection.External { // the placeholder stands for a port that only a run would choose
				return "", nil
			}
			return "", text.Errorf("status.port: %w", err)
		}
	}
	host, _, err := net.SplitHostPort(address)
	return net.JoinHostPort(host, port), err
}

// tlsConfig returns the configuration for the endpoints that use TLS, and whether it has a CA or a
// certificate of its own.
func (n *nodes) tlsConfig() (config *tls.Config, hasFiles bool, err error) {
	settings := n.connection.Settings
	config = &tls.Config{
		MinVersion:         tls.VersionTLS12,
		ServerName:         settingValue(settings, "server-name"),
		InsecureSkipVerify: settingValue(settings, "skip-verify") == "true", //nolint:gosec // the user's choice
	}
	if !n.connection.External {
		return config, false, nil
	}
	variables := n.service.description.Credentials
	ca, caErr := target.CredentialFile(settingValue(settings, "cacert")).Path(variables.CACert.Value)
	cert, certErr := target.CredentialFile(settingValue(settings, "cert")).Path(variables.Cert.Value)
	key, keyErr := target.CredentialFile(settingValue(settings, "key")).Path(variables.Key.Value)
	if err := errors.Join(caErr, certErr, keyErr); err != nil {
		return nil, false, err
	}

	if cert == "" && key != "" {
		return nil, false, errors.New("cert and key must be set together")
	}
	if cert != "" {
		certificate, err := tls.LoadX509KeyPair(cert, cmp.Or(key, cert)) // as in curl, one file may hold both
		if err != nil {
			return nil, false, fmt.Errorf("cert and key must be set together, to a matching pair: %w", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	if ca != "" {
		pem, err := os.ReadFile(ca) //nolint:gosec // the user chose this file
		if err != nil {
			return nil, false, fmt.Errorf("cacert: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, false, fmt.Errorf("cacert=%s contains no certificate in PEM format", ca)
		}
	}
	return config, ca != "" || cert != "", nil
}

// link holds the connections to one node. Each of them is dialed by the first call that needs it. A
// link is safe for concurrent use.
type link struct {
	grpc *h2.Pool
	http *pool
	resp *pool

	headers encodedHeaders

	// status is the link for Status.Call. It is the link itself unless the status has its own port,
	// and nil if that port is unknown.
	status *link
}

// newLink returns a link to a node, whose calls carry the given headers.
func (n *nodes) newLink(e endpoint, headers []header) *link {
	l := &link{http: &pool{address: e.address, tls: e.tls}, resp: &pool{address: e.address, tls: e.tls}}
	if n.password != "" && n.service.description.Login.Call.IsZero() {
		l.resp.greet = respAuth(n.user, n.password)
	}

	l.headers = encodeHeaders(headers, cmp.Or(settingValue(n.connection.Settings, "server-name"), e.address))
	l.grpc = h2.NewPool(n.connection.Conns, !n.connection.ConnsFixed, func() *h2.Client {
		return h2.NewClient(e.address, e.tls, l.headers.grpc...)
	})

	if e.statusAddress == e.address {
		l.status = l
	} else if e.statusAddress != "" {
		l.status = n.newLink(endpoint{address: e.statusAddress, statusAddress: e.statusAddress, tls: e.tls}, headers)
	}
	return l
}

func (l *link) close() {
	_ = l.grpc.Close() // it always returns nil
	l.http.close()
	l.resp.close()
	if l.status != nil && l.status != l {
		l.status.close()
	}
}
