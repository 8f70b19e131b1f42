package service

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"raftlab/bench/internal/secret"
	"raftlab/bench/target"
)

// probeTimeout limits a question to one node, which may be down.
const probeTimeout = 3 * time.Second

// nodes makes calls to the endpoints of one target.Connection. Once its calls have been compiled,
// it is safe for concurrent use.
type nodes struct {
	service    *Service
	connection target.Connection
	scope      scope
	secrets    secret.Set
	traits     traits

	endpoints []endpoint
	headers   []header
	user      string
	password  string

	login      call // nil if there is no need to log in
	session    atomic.Pointer[session]
	renewalSem chan struct{}  // lets one goroutine at a time log in
	retiring   sync.WaitGroup // goroutines that close the sessions of old tokens
}

// dial applies the settings and the credentials. It neither connects nor logs in, unless a call
// requires that. The caller must close the result.
func (s *Service) dial(ctx context.Context, connection target.Connection) (*nodes, error) {
	n := &nodes{service: s, connection: connection, renewalSem: make(chan struct{}, 1)}
	n.secrets.Add(s.options.Secrets...)
	n.scope = scope{options: &s.options, settings: connection.Settings, secrets: &n.secrets}
	if err := errors.Join(n.resolveEndpoints(), n.resolveCredentials(), n.resolveHeaders(), n.resolveToken()); err != nil {
		return nil, target.Permanent(err)
	}
	n.session.Store(n.newSession(n.headers))
	if err := n.compileLogin(ctx); err != nil {
		n.close()
		return nil, err
	}
	return n, nil
}

// resolveCredentials finds the user and the password. Settings take precedence over environment
// variables.
func (n *nodes) resolveCredentials() (err error) {
	if !n.connection.External {
		return nil
	}
	s := n.service
	variables := s.description.Credentials
	file := target.CredentialFile(settingValue(n.connection.Settings, "password-file"))
	if n.password, err = file.Secret(variables.Password.Value); err != nil {
		return fmt.Errorf("password-file: %w", err)
	}
	n.password = cmp.Or(n.password, s.options.Password)
	if n.user = settingValue(n.connection.Settings, "user"); n.user == "" {
		var inlinePassword string
		n.user, inlinePassword, _ = strings.Cut(os.Getenv(variables.User.Value), ":")
		n.password = cmp.Or(n.password, inlinePassword)
	}
	n.secrets.Add(n.password)

	login := s.description.Login.Call
	needsUser := strings.Contains(login.Value, "${user}")
	switch {
	case !login.IsZero() && file != "" && !strings.Contains(login.Value, "${password}"):
		return login.Errorf("password-file has no effect, because login.call does not contain ${password}")
	case !login.IsZero() && settingValue(n.connection.Settings, "user") != "" && !needsUser:
		return login.Errorf("user has no effect, because login.call does not contain ${user}")
	case needsUser && n.user == "" && file == "": // like etcdctl, ignore a stray password in the environment
		n.password = ""
	case n.user != "" && n.password == "", needsUser && n.user == "":
		return errors.New("a user and a password must be set together: " + s.passwordHint())
	}
	return nil
}

func (n *nodes) resolveHeaders() error {
	d := n.service.description
	for _, text := range d.Headers {
		h, err := n.expandHeader(n.scope, text)
		if err != nil {
			return err
		}
		if h.value != "" { // as in curl
			n.headers = append(n.headers, h)
		}
	}
	if n.password != "" && d.Login.Call.IsZero() {
		if slices.ContainsFunc(n.headers, func(h header) bool { return h.is("Authorization") }) {
			return errors.New("the password and the header Authorization would both set that header: omit one of them")
		}
		encoded := base64.StdEncoding.EncodeToString([]byte(n.user + ":" + n.password))
		n.secrets.Add(encoded)
		n.headers = append(n.headers, header{name: "Authorization", value: "Basic " + encoded})
	}
	return nil
}

// resolveToken adds the header for a token that the user supplies, if there is one.
func (n *nodes) resolveToken() error {
	variables := n.service.description.Credentials
	if !n.connection.External || variables.Token.IsZero() {
		return nil
	}
	path, err := target.CredentialFile(settingValue(n.connection.Settings, "token-file")).Path(variables.TokenFile.Value)
	if err != nil {
		return err
	}
	token, err := target.CredentialFile(path).Secret(variables.Token.Value)
	if err != nil {
		return fmt.Errorf("token-file: %w", err)
	}
	if token == "" {
		return nil
	}
	n.secrets.Add(token)
	h, err := n.expandHeader(n.scope.with(map[string]string{"token": token}), variables.TokenHeader)
	n.headers = append(n.headers, h)
	return err
}

// expandHeader resolves the placeholders of a header, and treats its value as a secret.
func (n *nodes) expandHeader(s scope, text Text) (header, error) {
	expanded, err := s.expand(text.Value, nil)
	if err != nil {
		return header{}, text.Errorf("%s: %w", n.service.key("header"), err)
	}
	h, err := splitHeader(expanded)
	if err != nil {
		return header{}, text.Errorf("%s %w", n.service.key("header"), err)
	}
	if !IsPublicHeader(h.name) {
		n.secrets.Add(h.value)
		_, credentials := cutWord(h.value) // what follows a scheme such as Bearer
		n.secrets.Add(credentials)
	}
	return h, nil
}

// text makes a call without arguments to one node, and returns the response.
func (n *nodes) text(ctx context.Context, node int, c call) (string, error) {
	r, err := n.send(ctx, node, c, arguments{})
	return string(r.data), n.explain(err, 0)
}

// send makes a call to one node. The caller must pass the error through explain.
func (n *nodes) send(ctx context.Context, node int, c call, a arguments) (r reply, err error) {
	if n.login == nil {
		return c.send(ctx, n.session.Load().links[node], a)
	}
	err = n.withLink(ctx, node, func(l *link) (err error) {
		r, err = c.send(ctx, l, a)
		return err
	})
	return r, err
}

// close closes the connections. It must not be called while calls are in flight.
func (n *nodes) close() {
	n.retiring.Wait()
	n.session.Load().close()
}
