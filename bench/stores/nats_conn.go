package main

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	natsgo "github.com/nats-io/nats.go"
	"github.com/nats-io/nats.go/jetstream"

	"raftlab/internal/timer"
)

// natsConn is a connection to one of several endpoints.
type natsConn struct {
	*natsgo.Conn
	js jetstream.JetStream
	// denial is the error with which the server denied a request, which closed the connection.
	denial atomic.Pointer[error]
}

// dialNATS connects to the first endpoint that accepts the connection. It reconnects only to these
// endpoints and ignores the other servers that the cluster advertises, because the load would
// otherwise bypass a proxy.
func dialNATS(endpoints []string, authOptions []natsgo.Option) (*natsConn, error) {
	c := &natsConn{}
	options := []natsgo.Option{
		natsgo.IgnoreDiscoveredServers(),
		natsgo.DontRandomize(),
		natsgo.ErrorHandler(c.onError),
	}
	var err error
	if c.Conn, err = natsgo.Connect(strings.Join(endpoints, ","), append(options, authOptions...)...); err != nil {
		return nil, err
	}
	if c.js, err = jetstream.New(c.Conn); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// onError fails the requests in flight when the server denies one of them. The server reports a
// denial asynchronously and never responds to the request, which would otherwise time out with no
// explanation.
func (c *natsConn) onError(conn *natsgo.Conn, _ *natsgo.Subscription, err error) {
	if errors.Is(err, natsgo.ErrPermissionViolation) || isNATSAuthError(err) {
		c.denial.CompareAndSwap(nil, &err)
		conn.Close()
	}
}

// cause returns the denial that made a request fail with err, or err itself if there was none.
func (c *natsConn) cause(err error) error {
	if denial := c.denial.Load(); err != nil && denial != nil {
		return *denial
	}
	return err
}

func isNATSAuthError(err error) bool {
	return errors.Is(err, natsgo.ErrAuthorization) || errors.Is(err, natsgo.ErrAuthRevoked)
}

func (c *natsConn) bucketInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	stream, err := c.js.Stream(ctx, bucketStream)
	if err != nil {
		return nil, c.cause(err)
	}
	return stream.CachedInfo(), nil
}

// pollBucketInfo resends the request until one attempt gets a response, and keeps the earlier
// attempts pending. NATS drops requests during an election, and waiting for a timeout would inflate
// the downtime that a run measures.
func (c *natsConn) pollBucketInfo(ctx context.Context) (*jetstream.StreamInfo, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var first sync.Once
	var info *jetstream.StreamInfo
	var err error
	for {
		go func() {
			response, attemptErr := c.bucketInfo(ctx)
			first.Do(func() {
				info = response
				err = attemptErr
			})
			cancel()
		}()
		if timer.Sleep(ctx, 50*time.Millisecond) != nil {
			first.Do(func() { err = ctx.Err() })
			return info, err
		}
	}
}
