package service

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"raftlab/bench/internal/load"
	"raftlab/bench/target"
)

const (
	// loginTimeout allows for password hashing, which is deliberately slow.
	loginTimeout = 10 * time.Second
	// maxRenewals limits how often the token is renewed for one call. Once is enough unless tokens
	// expire faster than a call completes.
	maxRenewals = 3
)

// session holds the links that use one token. A new token requires new links, because they encode
// their headers only once.
type session struct {
	links   []*link
	headers []header
	// Calls hold the read lock. The write lock retires the session and is never released.
	inUse sync.RWMutex
}

func (n *nodes) newSession(headers []header) *session {
	s := &session{headers: headers}
	for _, e := range n.endpoints {
		s.links = append(s.links, n.newLink(e, headers))
	}
	return s
}

func (s *session) close() {
	for _, l := range s.links {
		l.close()
	}
}

// compileLogin sets n.login, unless the call needs credentials and there are none.
func (n *nodes) compileLogin(ctx context.Context) (err error) {
	text := n.service.description.Login.Call
	needsCredentials := strings.Contains(text.Value, "${user}") || strings.Contains(text.Value, "${password}")
	if needsCredentials && n.password == "" {
		return nil
	}
	credentials := map[string]string{"user": n.user, "password": n.password}
	n.login, err = n.compileIn(ctx, n.scope.with(credentials), text, query("login.call"))
	return err
}

// logIn obtains the first token, so that wrong credentials show before the load.
func (n *nodes) logIn(ctx context.Context) error {
	if n.login == nil {
		return nil
	}
	err := n.renew(ctx, n.session.Load(), 0)
	if err != nil && n.service.patterns.match(n.service.description.Login.SkipOn, err.Error()) {
		return nil
	}
	return n.explain(err, 0)
}

// withLink calls f with the link to a node. If the node rejects the token, it has not executed the
// request, so withLink renews the token and retries.
func (n *nodes) withLink(ctx context.Context, node int, f func(*link) error) error {
	for renewals := 0; ; {
		s := n.session.Load()
		if !s.inUse.TryRLock() { // the session has just been retired
			continue
		}
		err := f(s.links[node])
		s.inUse.RUnlock()
		canRenew := n.login != nil && renewals < maxRenewals
		if err == nil || !canRenew || !n.needsToken(err) {
			return err
		}
		renewals++
		if err := n.renew(ctx, s, node); err != nil {
			return err
		}
	}
}

func (n *nodes) needsToken(err error) bool {
	if pattern := n.service.description.Login.RenewOn; !pattern.IsZero() {
		return n.service.patterns.match(pattern, err.Error())
	}
	return isUnauthenticated(err)
}

// renew replaces the rejected session with one that has a new token, unless another goroutine has
// already done so.
func (n *nodes) renew(ctx context.Context, rejected *session, firstNode int) error {
	select {
	case n.renewalSem <- struct{}{}:
		defer func() { <-n.renewalSem }()
	case <-ctx.Done():
		return ctx.Err()
	}
	if n.session.Load() != rejected {
		return nil
	}
	response, err := n.requestToken(ctx, firstNode)
	if err != nil {
		return err
	}
	login := n.service.description.Login
	token := n.service.patterns.first(login.TokenAt, response)
	if token == "" { // do not quote the response, which has the token elsewhere
		return target.Permanent(login.TokenAt.Errorf("the response to login.call has nothing at login.token-at"))
	}
	n.secrets.Add(token)
	h, err := n.expandHeader(n.scope.with(map[string]string{"token": token}), login.Header)
	if err != nil {
		return target.Permanent(err)
	}
	n.session.Store(n.newSession(append(slices.Clone(n.headers), h)))
	n.retiring.Go(func() {
		rejected.inUse.Lock() // waits for the calls in flight
		rejected.close()
	})
	return nil
}

// requestToken makes the login call to one node after another until one gives a final response. It
// uses new connections without a token, because a server may reject an expired one even for a login.
func (n *nodes) requestToken(ctx context.Context, firstNode int) (string, error) {
	var errs []error
	for i := range n.endpoints {
		l := n.newLink(n.endpoints[(firstNode+i)%len(n.endpoints)], n.headers)
		attemptCtx, cancel := context.WithTimeout(ctx, loginTimeout)
		r, err := n.login.send(attemptCtx, l, arguments{})
		cancel()
		l.close()
		if err == nil || load.IsPermanent(err) {
			return string(r.data), err
		}
		errs = append(errs, err)
	}
	return "", errors.Join(errs...)
}
