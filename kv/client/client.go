package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

const (
	defaultStreamIdleTimeout = 30 * time.Second
	defaultDiscoveryGrace    = 100 * time.Millisecond
)

// Client is a client for one cluster. Create it with [New] and release it with [Client.Close]. All
// methods are safe for concurrent use.
//
// A Client binds to the first cluster that it reaches, and nodes of any other cluster reject its
// calls. If its endpoints belong to different clusters, all calls fail.
type Client struct {
	writer

	cfg     Config
	router  *router
	cluster atomic.Pointer[clusterInfo] // nil until discoverCluster succeeds

	// callPool holds unused batchedCalls. Clients do not share it, because a call's channel cannot
	// leave the testing/synctest bubble in which it was made.
	callPool sync.Pool

	// An unused stream is closed after one to two times streamIdleTimeout.
	streamIdleTimeout time.Duration
	// discoveryGrace is how long discoverCluster waits for the other endpoints once its node has
	// responded.
	discoveryGrace time.Duration

	ctx        context.Context // canceled by Close
	cancel     context.CancelFunc
	mu         sync.Mutex // keeps spawn from racing with Close
	goroutines sync.WaitGroup
}

// New returns a client for the cluster at cfg.Endpoints. It does not block or connect, so it fails
// only if cfg is invalid. The client retains the slices in cfg, which must not be modified
// afterward.
func New(cfg Config) (*Client, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	router, err := newRouter(cfg)
	if err != nil {
		return nil, err
	}

	c := &Client{
		cfg:               cfg,
		router:            router,
		streamIdleTimeout: defaultStreamIdleTimeout,
		discoveryGrace:    defaultDiscoveryGrace,
	}
	c.writer = writer{client: c}
	c.callPool.New = func() any { return &batchedCall{done: make(chan struct{}, 1)} }
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if cfg.RefreshInterval > 0 {
		c.spawn(c.refreshLoop)
	}
	return c, nil
}

// spawn runs f in a goroutine that Close waits for. If the client is closed, it returns false
// without running f.
func (c *Client) spawn(f func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.goroutines.Go(f)
	return true
}

// Close closes all connections and waits for the client's background goroutines to exit. Calls in
// flight fail, and the outcome of their writes is unknown. Open sessions are no longer renewed and
// eventually expire.
//
// Close may be called more than once. It always returns nil.
func (c *Client) Close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.router.close()
	c.goroutines.Wait()
	return nil
}
