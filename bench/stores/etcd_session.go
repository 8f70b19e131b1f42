package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/bench/target"
	"raftlab/internal/h2"
)

// etcdSession holds connections that send etcd's auth token, and replaces them when etcd rejects
// the token. A new token requires new connections, because h2.Client encodes its headers only once
// per connection. The session is safe for concurrent use.
type etcdSession struct {
	endpoints        []grpcEndpoint
	connsPerEndpoint int
	login            *etcdserverpb.AuthenticateRequest // nil without authentication

	pool       atomic.Pointer[tokenPool]
	renewalSem chan struct{}  // lets one goroutine at a time authenticate
	retiring   sync.WaitGroup // goroutines that close the pools of old tokens
}

// tokenPool holds the connections that use one token. Calls hold the read lock. The write lock
// retires the pool and is never released.
type tokenPool struct {
	*connPool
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
	s := &etcdSession{
		endpoints:        endpoints,
		connsPerEndpoint: c.Conns,
		login:            login,
		renewalSem:       make(chan struct{}, 1),
	}
	anonymous := &tokenPool{connPool: newConnPool(endpoints, c.Conns)}
	s.pool.Store(anonymous)
	if login == nil {
		return s, nil
	}
	if err := s.renew(ctx, anonymous); err != nil && !isEtcdError(err, rpctypes.ErrGRPCAuthNotEnabled) {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// maxRenewals limits how often the token is renewed for one call. Once is enough unless tokens
// expire faster than a call completes.
const maxRenewals = 3

// withConns runs call with the current connections. If etcd rejects the token, it has not executed
// the request, so withConns renews the token and retries.
func (s *etcdSession) withConns(ctx context.Context, call func(*connPool) error) error {
	for renewals := 0; ; {
		pool := s.pool.Load()
		if !pool.inUse.TryRLock() { // the pool has just been retired
			continue
		}
		err := call(pool.connPool)
		pool.inUse.RUnlock()
		canRenew := s.login != nil && renewals < maxRenewals
		if err == nil || !canRenew || !needsToken(err) {
			return err
		}
		renewals++
		if err := s.renew(ctx, pool); err != nil {
			return err
		}
	}
}

func needsToken(err error) bool {
	return isEtcdError(err, rpctypes.ErrGRPCInvalidAuthToken) ||
		isEtcdError(err, rpctypes.ErrGRPCAuthOldRevision) ||
		isEtcdError(err, rpctypes.ErrGRPCUserEmpty)
}

// renew replaces the rejected pool with one that has a new token, unless another goroutine has
// already done so.
func (s *etcdSession) renew(ctx context.Context, rejected *tokenPool) error {
	select {
	case s.renewalSem <- struct{}{}:
		defer func() { <-s.renewalSem }()
	case <-ctx.Done():
		return status.FromContextError(ctx.Err()).Err()
	}
	if s.pool.Load() != rejected {
		return nil
	}
	token, index, err := s.authenticate(ctx, int(rejected.current.Load()))
	if err != nil {
		return err
	}
	header := hpack.HeaderField{Name: rpctypes.TokenFieldNameGRPC, Value: token}
	renewed := &tokenPool{connPool: newConnPool(s.endpoints, s.connsPerEndpoint, header)}
	renewed.current.Store(int64(index))
	s.pool.Store(renewed)
	s.retiring.Go(func() {
		rejected.inUse.Lock() // waits for the calls in flight
		_ = rejected.Close()  // no call uses the pool anymore
	})
	return nil
}

// authenticate requests a token from one endpoint after another, starting at index first, and also
// returns the index of the one that responded. It uses fresh connections without a token, because
// some versions of etcd reject an expired token even for this RPC.
func (s *etcdSession) authenticate(ctx context.Context, first int) (token string, index int, err error) {
	for i := range s.endpoints {
		index = (first + i) % len(s.endpoints)
		conn := h2.NewClient(s.endpoints[index].address, s.endpoints[index].tls)
		attemptCtx, cancel := context.WithTimeout(ctx, authenticateTimeout)
		var response *etcdserverpb.AuthenticateResponse
		response, err = etcdserverpb.NewAuthClient(conn).Authenticate(attemptCtx, s.login)
		cancel()
		_ = conn.Close() // it has no other calls
		token = response.GetToken()
		unreachable := status.Code(err) == codes.Unavailable || status.Code(err) == codes.DeadlineExceeded
		if !unreachable && !isEtcdError(err, rpctypes.ErrGRPCNotSupportedForLearner) {
			break
		}
	}
	return token, index, err
}

// Close closes the connections. It must not be called while calls are in flight.
func (s *etcdSession) Close() error {
	s.retiring.Wait()
	return s.pool.Load().Close()
}
