package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"go.etcd.io/etcd/client/pkg/v3/transport"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/target"
	"raftlab/internal/h2"
)

//nolint:gosec // advice, not a secret
const etcdCredentials = "set ETCDCTL_USER and ETCDCTL_PASSWORD, or use --set user=NAME --set password-file=FILE"

// etcdEndpoints returns the addresses with their TLS configuration. As for etcdctl, https:// uses TLS, http:// doesn't,
// and a plain host:port does if a certificate or a CA is given.
func etcdEndpoints(c target.Connection) ([]grpcEndpoint, error) {
	own := c.Settings.(*etcdSettings)
	var files transport.TLSInfo
	if c.External {
		var caErr, certErr, keyErr error
		files.TrustedCAFile, caErr = own.CACert.Path("ETCDCTL_CACERT")
		files.CertFile, certErr = own.Cert.Path("ETCDCTL_CERT")
		files.KeyFile, keyErr = own.Key.Path("ETCDCTL_KEY")
		if err := errors.Join(caErr, certErr, keyErr); err != nil {
			return nil, target.Permanent(err)
		}
	}
	if (files.CertFile == "") != (files.KeyFile == "") {
		return nil, target.Permanent(errors.New("cert and key (or ETCDCTL_CERT and ETCDCTL_KEY) need each other: give both"))
	}
	hasFiles := files.TrustedCAFile != "" || files.CertFile != ""
	var endpoints []grpcEndpoint
	for _, given := range c.Endpoints {
		scheme, address := target.SplitEndpoint(given)
		endpoint := grpcEndpoint{address: address}
		if scheme == "http" && cmp.Or(own.CACert, own.Cert) != "" {
			return nil, target.Permanent(fmt.Errorf("cacert and cert have no effect on %s: use https://%s", given, address))
		}
		if scheme == "https" || scheme == "" && hasFiles {
			var err error
			if endpoint.tls, err = files.ClientConfig(); err != nil {
				return nil, target.Permanent(fmt.Errorf("cacert, cert or key: %w", err))
			}
		}
		endpoints = append(endpoints, endpoint)
	}
	return endpoints, nil
}

// etcdLogin returns the user and the password; nil for none. Settings take precedence over the environment.
func etcdLogin(c target.Connection) (*etcdserverpb.AuthenticateRequest, error) {
	if !c.External {
		return nil, nil
	}
	own := c.Settings.(*etcdSettings)
	password, err := own.PasswordFile.Secret("ETCDCTL_PASSWORD")
	if err != nil {
		return nil, target.Permanent(fmt.Errorf("password-file: %w", err))
	}
	user := string(own.User)
	if user == "" {
		var inline string
		user, inline, _ = strings.Cut(os.Getenv("ETCDCTL_USER"), ":")
		password = cmp.Or(password, inline)
	}
	switch {
	case user == "" && own.PasswordFile == "":
		return nil, nil
	case user == "" || password == "":
		return nil, target.Permanent(errors.New("a user and a password need each other: " + etcdCredentials))
	}
	return &etcdserverpb.AuthenticateRequest{Name: user, Password: password}, nil
}

// etcdSession has connections that send etcd's auth token, and replaces them when etcd rejects the token. The load
// client is fast because it encodes its headers once for each connection, so a new token needs new connections.
// Many goroutines may use it at a time.
type etcdSession struct {
	endpoints   []grpcEndpoint
	perEndpoint int
	login       *etcdserverpb.AuthenticateRequest // nil without authentication

	current  atomic.Pointer[tokenConns]
	renewal  chan struct{}  // semaphore of the one goroutine that authenticates
	retiring sync.WaitGroup // goroutines that close the connections of former tokens
}

// tokenConns are the connections of one token. Calls hold a read lock; the write lock retires the connections for good.
type tokenConns struct {
	*conns
	inUse sync.RWMutex
}

func newEtcdSession(ctx context.Context, c target.Connection) (*etcdSession, error) {
	endpoints, err := etcdEndpoints(c)
	if err != nil {
		return nil, err
	}
	login, err := etcdLogin(c)
	if err != nil {
		return nil, err
	}
	s := &etcdSession{endpoints: endpoints, perEndpoint: c.Conns, login: login, renewal: make(chan struct{}, 1)}
	anonymous := &tokenConns{conns: connectAll(endpoints, c.Conns)}
	s.current.Store(anonymous)
	if login == nil {
		return s, nil
	}
	if err := s.renew(ctx, anonymous); err != nil && !isEtcdError(err, rpctypes.ErrGRPCAuthNotEnabled) {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// maxRenewals limits the new tokens for one call. One is enough unless tokens expire within a call.
const maxRenewals = 3

// use calls do with the current connections. If etcd rejects the token, it has not executed the request, so do is
// called again with a new token.
func (s *etcdSession) use(ctx context.Context, do func(*conns) error) error {
	for renewals := 0; ; {
		c := s.current.Load()
		if !c.inUse.TryRLock() { // they have just been replaced
			continue
		}
		err := do(c.conns)
		c.inUse.RUnlock()
		if err == nil || s.login == nil || renewals == maxRenewals || !needsToken(err) {
			return err
		}
		renewals++
		if err := s.renew(ctx, c); err != nil {
			return err
		}
	}
}

func needsToken(err error) bool {
	return isEtcdError(err, rpctypes.ErrGRPCInvalidAuthToken) ||
		isEtcdError(err, rpctypes.ErrGRPCAuthOldRevision) ||
		isEtcdError(err, rpctypes.ErrGRPCUserEmpty)
}

// renew replaces the rejected connections, unless another goroutine has done so.
func (s *etcdSession) renew(ctx context.Context, rejected *tokenConns) error {
	select {
	case s.renewal <- struct{}{}:
		defer func() { <-s.renewal }()
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	if s.current.Load() != rejected {
		return nil
	}
	token, at, err := s.authenticate(ctx, int(rejected.at.Load()))
	if err != nil {
		return err
	}
	header := hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: token}
	renewed := &tokenConns{conns: connectAll(s.endpoints, s.perEndpoint, header)}
	renewed.at.Store(int64(at))
	s.current.Store(renewed)
	s.retiring.Go(func() {
		rejected.inUse.Lock() // waits for the calls in flight
		_ = rejected.Close()  // nothing uses them any more
	})
	return nil
}

// authenticate asks the endpoints for a token, beginning at an index, and returns the index of the one that responded.
// It uses connections without a token, because some versions of etcd reject an expired one even here.
func (s *etcdSession) authenticate(ctx context.Context, first int) (token string, at int, err error) {
	for i := range s.endpoints {
		at = (first + i) % len(s.endpoints)
		conn := h2.NewClient(s.endpoints[at].address, s.endpoints[at].tls)
		attempt, cancel := context.WithTimeout(ctx, authenticateTimeout)
		var response *etcdserverpb.AuthenticateResponse
		response, err = etcdserverpb.NewAuthClient(conn).Authenticate(attempt, s.login)
		cancel()
		_ = conn.Close() // it has no other calls
		token = response.GetToken()
		unreachable := status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
		if !unreachable && !isEtcdError(err, rpctypes.ErrGRPCNotSupportedForLearner) {
			break
		}
	}
	return token, at, err
}

// Close must not be called while calls are in flight.
func (s *etcdSession) Close() error {
	s.retiring.Wait()
	return s.current.Load().Close()
}

// isEtcdError compares messages, because etcd's gRPC proxy keeps the message of an error but not its code.
func isEtcdError(err, known error) bool {
	return err != nil && strings.HasSuffix(err.Error(), status.Convert(known).Message())
}
