package h2

import (
	"context"
	"sync"
)

// Pool spreads unary RPCs over several connections to one server, so that no call waits for a
// stream while another connection has one to spare. It is safe for concurrent use.
type Pool struct {
	newClient func() *Client
	size      int
	mayGrow   bool

	mu          sync.Mutex
	members     []*poolMember
	next        int // the member whose turn it is, among the first size
	streamLimit int // as last announced by the server; 0 if unknown
	closed      bool
}

type poolMember struct {
	*Client

	calls int // in flight; guarded by Pool.mu
}

// NewPool returns a pool that uses size clients, at least one, in round-robin order. If mayGrow is
// true, it adds a client whenever all have reached the server's limit of concurrent streams.
// Otherwise such a call waits. NewPool does not connect.
func NewPool(size int, mayGrow bool, newClient func() *Client) *Pool {
	p := &Pool{newClient: newClient, size: max(size, 1), mayGrow: mayGrow}
	for range p.size {
		p.members = append(p.members, &poolMember{Client: newClient()})
	}
	return p
}

// Invoke is like [Client.Invoke].
func (p *Pool) Invoke(ctx context.Context, method string, req, resp any) error {
	m, err := p.acquire(ctx)
	if err != nil {
		return err
	}
	defer p.release(m)
	return m.Invoke(ctx, method, req, resp)
}

// InvokeEncoded is like [Client.InvokeEncoded].
func (p *Pool) InvokeEncoded(ctx context.Context, method string, head, tail []byte) (Response, error) {
	m, err := p.acquire(ctx)
	if err != nil {
		return Response{}, err
	}
	defer p.release(m)
	return m.InvokeEncoded(ctx, method, head, tail)
}

// StreamLimit returns the number of concurrent streams that the server allows per connection, or 0
// if no call has reached the server.
func (p *Pool) StreamLimit() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.streamLimit
}

// acquire chooses the client for a call. The first calls wait for the server's limit, as they would
// on any new connection.
func (p *Pool) acquire(ctx context.Context) (*poolMember, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.streamLimit == 0 {
		first := p.members[0]
		p.mu.Unlock()
		limit, err := first.StreamLimit(ctx)
		p.mu.Lock()
		if err != nil {
			return nil, err
		}
		p.streamLimit = limit
	}

	m := p.members[p.next]
	p.next = (p.next + 1) % p.size
	for i := 0; m.calls >= p.streamLimit && i < len(p.members); i++ {
		if p.members[i].calls < m.calls {
			m = p.members[i]
		}
	}
	if m.calls >= p.streamLimit && p.mayGrow && !p.closed {
		m = &poolMember{Client: p.newClient()}
		p.members = append(p.members, m)
	}
	m.calls++
	return m, nil
}

func (p *Pool) release(m *poolMember) {
	limit := int(m.streamLimit.Load()) // the server may change it, or be replaced by another
	p.mu.Lock()
	defer p.mu.Unlock()
	m.calls--
	if limit > 0 {
		p.streamLimit = limit
	}
}

// Close is like [Client.Close].
func (p *Pool) Close() error {
	p.mu.Lock()
	p.closed = true
	members := p.members
	p.mu.Unlock()
	for _, m := range members {
		_ = m.Close() // it always returns nil
	}
	return nil
}
