package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/client/pkg/v3/transport"

	"raftlab/bench/target"
)

//nolint:gosec // advice, not a secret
const etcdCredentialsHint = "set ETCDCTL_USER and ETCDCTL_PASSWORD, or use --set user=NAME --set password-file=FILE"

// etcdEndpoints resolves the TLS configuration of each endpoint. As with etcdctl, https:// uses
// TLS, http:// does not, and a plain host:port uses TLS if a certificate or a CA is configured.
func etcdEndpoints(c target.Connection) ([]grpcEndpoint, error) {
	settings := c.Settings.(*etcdSettings)
	var files transport.TLSInfo
	if c.External {
		var caErr, certErr, keyErr error
		files.TrustedCAFile, caErr = settings.CACert.Path("ETCDCTL_CACERT")
		files.CertFile, certErr = settings.Cert.Path("ETCDCTL_CERT")
		files.KeyFile, keyErr = settings.Key.Path("ETCDCTL_KEY")
		if err := errors.Join(caErr, certErr, keyErr); err != nil {
			return nil, target.Permanent(err)
		}
	}
	if (files.CertFile == "") != (files.KeyFile == "") {
		return nil, target.Permanent(
			errors.New("cert and key (or ETCDCTL_CERT and ETCDCTL_KEY) must be set together"))
	}
	hasTLSFiles := files.TrustedCAFile != "" || files.CertFile != ""
	var endpoints []grpcEndpoint
	for _, rawURL := range c.Endpoints {
		scheme, address := target.SplitEndpoint(rawURL)
		endpoint := grpcEndpoint{address: address}
		if scheme == "http" && cmp.Or(settings.CACert, settings.Cert) != "" {
			return nil, target.Permanent(fmt.Errorf("cacert and cert have no effect on %s: use https://%s", rawURL, address))
		}
		if scheme == "https" || scheme == "" && hasTLSFiles {
			var err error
			if endpoint.tls, err = files.ClientConfig(); err != nil {
				return nil, target.Permanent(fmt.Errorf("cacert, cert or key: %w", err))
			}
		}
		endpoints = append(endpoints, endpoint)
	}
	return endpoints, nil
}

// etcdLogin returns the user and password to authenticate with, or nil if there are none. Settings
// take precedence over environment variables.
func etcdLogin(c target.Connection) (*etcdserverpb.AuthenticateRequest, error) {
	if !c.External {
		return nil, nil
	}
	settings := c.Settings.(*etcdSettings)
	password, err := settings.PasswordFile.Secret("ETCDCTL_PASSWORD")
	if err != nil {
		return nil, target.Permanent(fmt.Errorf("password-file: %w", err))
	}
	user := string(settings.User)
	if user == "" {
		var inlinePassword string
		user, inlinePassword, _ = strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
		password = cmp.Or(password, inlinePassword)
	}
	switch {
	case user == "" && settings.PasswordFile == "":
		return nil, nil
	case user == "" || password == "":
		return nil, target.Permanent(errors.New("a user and a password must be set together: " + etcdCredentialsHint))
	}
	return &etcdserverpb.AuthenticateRequest{Name: user, Password: password}, nil
}
