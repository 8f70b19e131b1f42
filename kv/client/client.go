package client

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Client is a client of one cluster: the first that it meets. Nodes of other clusters refuse
// its calls. If the endpoints belong to several clusters, all calls fail. All methods are safe for concurrent use.
type Client struct {
	writer

	cfg               Config
	router            *router
	cluster           atomic.Pointer[cluster] // the first one met, which all later calls name
	streamIdleTimeout time.Duration           // an unused stream ends after one to two times this duration
	discoveryGrace    time.Duration           // for endpoints that answer the first question later than a node

	ctx    context.Context // ends on Close
	cancel context.CancelFunc
	mu     sync.Mutex // makes start and Close exclude each other
	tasks  sync.WaitGroup
}

// New returns a Client. It connects on the first call.
func New(cfg Config) (*Client, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	c := &Client{cfg: cfg, streamIdleTimeout: 30 * time.Second, discoveryGrace: 100 * time.Millisecond}
	c.client = c
	if c.router, err = newRouter(cfg); err != nil {
		return nil, err
	}
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if cfg.RefreshInterval > 0 {
		c.start(c.refreshLoop)
	}
	return c, nil
}

// start starts a goroutine that Close waits for. It returns false if the client is closed.
func (c *Client) start(task func()) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.ctx.Err() != nil {
		return false
	}
	c.tasks.Go(task)
	return true
}

// Close closes the client. Calls in progress fail, and the outcome of their writes is
// unknown. Close always returns nil.
func (c *Client) Close() error {
	c.mu.Lock()
	c.cancel()
	c.mu.Unlock()
	c.router.close()
	c.tasks.Wait()
	return nil
}
