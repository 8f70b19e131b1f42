package service

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

// endpoint describes how to reach one node.
type endpoint struct {
	address       string      // host:port or unix:PATH
	database      int         // of RESP
	statusAddress string      // where Status.Call goes; empty if that is unknown
	tls           *tls.Config // nil for plaintext
}

// scheme describes a scheme of an endpoint's URL.
type scheme struct {
	name        string
	usesTLS     bool
	defaultPort string
}

// schemes returns the schemes of the service's protocol. The first is the usual one for plaintext,
// and the second for TLS.
func (s *Service) schemes() []scheme {
	if s.protocol == protocolRESP {
		return []scheme{
			{name: "redis", defaultPort: "6379"},
			{name: "rediss", defaultPort: "6379", usesTLS: true},
			{name: "valkey", defaultPort: "6379"},
			{name: "valkeys", defaultPort: "6379", usesTLS: true},
		}
	}
	return []scheme{{name: "http", defaultPort: "80"}, {name: "https", defaultPort: "443", usesTLS: true}}
}

func (s scheme) String() string { return s.name }

// parseEndpoint parses host:port, a URL, or a Unix socket in one of the notations of gRPC. Only a
// URL has a scheme.
func (s *Service) parseEndpoint(text string) (endpoint, scheme, error) {
	invalid := func(format string, args ...any) (endpoint, scheme, error) {
		return endpoint{}, scheme{}, setting.Errorf("endpoint", strconv.Quote(text), format, args...)
	}
	if path, isUnix := strings.CutPrefix(text, "unix:"); isUnix {
		if path = strings.TrimPrefix(path, "//"); path == "" {
			return invalid("lacks the path of the socket, as in unix:/run/store.sock")
		}
		return endpoint{address: "unix:" + path}, scheme{}, nil
	}
	name, rest := target.SplitEndpoint(text)
	if rest == text && !strings.Contains(text, "/") {
		return endpoint{address: text}, scheme{}, setting.ValidateAddress("endpoint", text, 1)
	}

	schemes := s.schemes()
	i := slices.IndexFunc(schemes, func(known scheme) bool { return known.name == name })
	if i < 0 {
		url := schemes[0].name + "://host:port"
		if s.protocol == protocolRESP {
			url += "/DATABASE"
		}
		return invalid("is not host:port, %s or unix:PATH; for TLS, use %s://", url, schemes[1])
	}
	address, path, hasPath := strings.Cut(rest, "/")
	if hasPort := strings.LastIndexByte(address, ':') > strings.LastIndexByte(address, ']'); !hasPort && address != "" {
		address += ":" + schemes[i].defaultPort
	}
	e := endpoint{address: address}
	if hasPath {
		if s.protocol != protocolRESP {
			return invalid("has a path: remove /%s, and put it into each call if it is needed", path)
		}
		database, err := strconv.ParseUint(path, 10, 31)
		if err != nil {
			return invalid("has the database %q, which is not a number", path)
		}
		e.database = int(database)
	}
	return e, schemes[i], setting.ValidateAddress("endpoint", address, 1)
}

// validateEndpoint implements target.System.ValidateEndpoint.
func (s *Service) validateEndpoint(text string) error {
	_, _, err := s.parseEndpoint(text)
	return err
}

func (e endpoint) isUnix() bool { return strings.HasPrefix(e.address, "unix:") }

// authority returns the default of the header Host.
func (e endpoint) authority() string {
	if e.isUnix() {
		return "localhost" // as with curl and gRPC
	}
	return e.address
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
		e, scheme, err := n.service.parseEndpoint(rawURL)
		switch {
		case err != nil:
			return err
		case scheme.usesTLS, scheme.name == "" && (hasFiles || serverName != ""):
			e.tls = config
		case hasTLSSettings:
			_, rest := target.SplitEndpoint(rawURL)
			return fmt.Errorf("--tls-ca, --tls-cert and --cname have no effect on %s: use %s://%s",
				rawURL, schemes[1], rest)
		}
		if e.tls != nil && config.ServerName == "" && e.isUnix() {
			e.tls = config.Clone()
			e.tls.ServerName = e.authority()
		}
		if e.statusAddress, err = n.statusAddress(rawURL, e.address); err != nil {
			return err
		}
		n.endpoints = append(n.endpoints, e)
		if e.database != n.endpoints[0].database {
			return fmt.Errorf("%s and %s name different databases: use the same one, because the load can move between them",
				n.connection.Endpoints[0], rawURL)
		}
	}

	hasPlaintext := slices.ContainsFunc(n.endpoints, func(e endpoint) bool { return e.tls == nil })
	switch {
	case config.InsecureSkipVerify && hasPlaintext:
		return fmt.Errorf("--insecure (skip-verify=true) has no effect without TLS: omit it for plaintext, "+
			"or start the endpoints with %s://", schemes[1])
	case config.InsecureSkipVerify && settingValue(settings, "cacert") != "":
		return fmt.Errorf("--tls-ca %s has no effect with --insecure (skip-verify=true): omit one of them",
			settingValue(settings, "cacert"))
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
	if strings.HasPrefix(address, "unix:") {
		return net.JoinHostPort("localhost", port), nil
	}
	host, _, err := net.SplitHostPort(address)
	return net.JoinHostPort(host, port), err
}
