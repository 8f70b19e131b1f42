package main

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"raftlab/bench/target"
)

const natsCredentials = "set NATS_USER and NATS_PASSWORD, NATS_TOKEN, NATS_CREDS or NATS_NKEY, " +
	"or use the settings user and password-file, token-file, creds or nkey"

// natsAccess returns the options for TLS and authentication. Settings take precedence over the NATS CLI's variables.
func natsAccess(c target.Connection) ([]natsgo.Option, error) {
	if !c.External {
		return nil, nil
	}
	own := c.Settings.(*natsSettings)
	ca, caErr := own.TLSCA.Path("NATS_CA")
	cert, certErr := own.TLSCert.Path("NATS_CERT")
	key, keyErr := own.TLSKey.Path("NATS_KEY")
	creds, credsErr := own.Creds.Path("NATS_CREDS")
	nkey, nkeyErr := own.NKey.Path("NATS_NKEY")
	options, loginErr := natsLogin(own)
	if err := errors.Join(caErr, certErr, keyErr, credsErr, nkeyErr, loginErr); err != nil {
		return nil, err
	}
	if (cert == "") != (key == "") {
		return nil, errors.New("tlscert and tlskey (or NATS_CERT and NATS_KEY) need each other: give both")
	}
	if creds != "" && nkey != "" {
		return nil, errors.New("creds and nkey (or NATS_CREDS and NATS_NKEY) exclude each other: give one")
	}
	if ca != "" {
		options = append(options, natsgo.RootCAs(ca))
	}
	if cert != "" {
		options = append(options, natsgo.ClientCert(cert, key))
	}
	if creds != "" {
		options = append(options, natsgo.UserCredentials(creds))
	}
	if nkey != "" {
		option, err := natsgo.NkeyOptionFromSeed(nkey)
		if err != nil {
			return nil, fmt.Errorf("nkey %s: %w", nkey, err)
		}
		options = append(options, option)
	}
	return options, nil
}

// natsLogin returns the options for a user with a password, and for a token.
func natsLogin(own *natsSettings) (options []natsgo.Option, err error) {
	password, passwordErr := own.PasswordFile.Secret("NATS_PASSWORD")
	token, tokenErr := own.TokenFile.Secret("NATS_TOKEN")
	if err := errors.Join(passwordErr, tokenErr); err != nil {
		return nil, err
	}
	user := string(own.User)
	if user == "" {
		user = os.Getenv("NATS_USER")
	}
	switch {
	case user != "" && password != "":
		options = append(options, natsgo.UserInfo(user, password))
	case own.User != "" || own.PasswordFile != "":
		return nil, errors.New("a user and a password need each other: " + natsCredentials)
	case token == "": // the NATS CLI takes a NATS_USER without a password for a token
		token = user
	}
	if token != "" {
		options = append(options, natsgo.Token(token))
	}
	return options, nil
}

// natsConn is a connection to one of some endpoints.
type natsConn struct {
	*natsgo.Conn
	js jetstream.JetStream
	// denied is why the connection was closed, if the server denied a request.
	denied atomic.Pointer[error]
}

// dialNATS connects to the first endpoint that accepts. It reconnects only to these endpoints, never to the other
// servers that a cluster advertises: that would take the load around a proxy.
func dialNATS(endpoints []string, access []natsgo.Option) (*natsConn, error) {
	c := &natsConn{}
	options := []natsgo.Option{natsgo.IgnoreDiscoveredServers(), natsgo.DontRandomize(), natsgo.ErrorHandler(c.onError)}
	var err error
	if c.Conn, err = natsgo.Connect(strings.Join(endpoints, ","), append(options, access...)...); err != nil {
		return nil, err
	}
	if c.js, err = jetstream.New(c.Conn); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// onError ends the requests in flight when the server denies one. The server reports that on the side and never
// responds to the request, which would otherwise time out without a reason.
func (c *natsConn) onError(conn *natsgo.Conn, _ *natsgo.Subscription, err error) {
	if errors.Is(err, natsgo.ErrPermissionViolation) || isNATSAuthError(err) {
		c.denied.CompareAndSwap(nil, &err)
		conn.Close()
	}
}

// cause returns the denial behind an error of a request, or else that error.
func (c *natsConn) cause(err error) error {
	if denied := c.denied.Load(); err != nil && denied != nil {
		return *denied
	}
	return err
}

func isNATSAuthError(err error) bool {
	return errors.Is(err, natsgo.ErrAuthorization) || errors.Is(err, natsgo.ErrAuthRevoked)
}
