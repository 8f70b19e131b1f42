package main

import (
	"errors"
	"fmt"
	"os"

	natsgo "github.com/nats-io/nats.go"

	"raftlab/bench/target"
)

const natsCredentialsHint = "set NATS_USER and NATS_PASSWORD, NATS_TOKEN, NATS_CREDS or NATS_NKEY, " +
	"or use the settings user and password-file, token-file, creds or nkey"

// natsAuthOptions returns the options for TLS and authentication. Settings take precedence over the
// NATS CLI's environment variables.
func natsAuthOptions(c target.Connection) ([]natsgo.Option, error) {
	if !c.External {
		return nil, nil
	}
	settings := c.Settings.(*natsSettings)
	ca, caErr := settings.TLSCA.Path("NATS_CA")
	cert, certErr := settings.TLSCert.Path("NATS_CERT")
	key, keyErr := settings.TLSKey.Path("NATS_KEY")
	creds, credsErr := settings.Creds.Path("NATS_CREDS")
	nkey, nkeyErr := settings.NKey.Path("NATS_NKEY")
	options, loginErr := natsLoginOptions(settings)
	if err := errors.Join(caErr, certErr, keyErr, credsErr, nkeyErr, loginErr); err != nil {
		return nil, err
	}
	if (cert == "") != (key == "") {
		return nil, errors.New("--tls-cert and --tls-key (or NATS_CERT and NATS_KEY) must be set together")
	}
	if creds != "" && nkey != "" {
		return nil, errors.New("creds and nkey (or NATS_CREDS and NATS_NKEY) are mutually exclusive: set only one")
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

// natsLoginOptions returns the options for password and token authentication.
func natsLoginOptions(settings *natsSettings) (options []natsgo.Option, err error) {
	password, passwordErr := settings.PasswordFile.Secret("NATS_PASSWORD")
	token, tokenErr := settings.TokenFile.Secret("NATS_TOKEN")
	if err := errors.Join(passwordErr, tokenErr); err != nil {
		return nil, err
	}
	user := string(settings.User)
	if user == "" {
		user = os.Getenv("NATS_USER")
	}
	switch {
	case user != "" && password != "":
		options = append(options, natsgo.UserInfo(user, password))
	case settings.User != "" || settings.PasswordFile != "":
		return nil, errors.New("a user and a password must be set together: " + natsCredentialsHint)
	case token == "": // the NATS CLI treats NATS_USER without a password as a token
		token = user
	}
	if token != "" {
		options = append(options, natsgo.Token(token))
	}
	return options, nil
}
