package hashicorp

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/test/bufconn"

	"raftlab/bench/target"
	"raftlab/kv/setting"
)

const fsyncTime = 10 * time.Millisecond

// testCluster runs nodes without the lab, on links without a delay. It needs a bubble of testing/synctest,
// which also fails a test if Stop leaves a goroutine behind.
type testCluster struct {
	t        *testing.T
	settings *Settings
	hosts    []*testHost // by ID minus 1

	listeners sync.Map // the latest *bufconn.Listener of each address
}

type testHost struct {
	target.Host

	node *Node // nil while it is stopped
	kill context.CancelFunc
}

// newTestCluster returns a cluster whose nodes have not started. Each setting has the form name=value.
func newTestCluster(t *testing.T, voters int, settings ...string) *testCluster {
	t.Helper()
	c := &testCluster{t: t, settings: System().Settings.(*Settings)}
	for _, assignment := range settings {
		name, value, _ := strings.Cut(assignment, "=")
		s, ok := setting.Lookup(c.settings, name)
		require.True(t, ok, name)
		require.NoError(t, s.Set(value))
	}
	for range voters {
		c.addHost(voters, false)
	}
	t.Cleanup(func() { c.stop(c.hosts...) })
	return c
}

func address(id int) string { return fmt.Sprintf("127.0.0.%d:7000", id) }

// addHost adds a host that knows the addresses of the first peers nodes.
func (c *testCluster) addHost(peers int, joins bool) *testHost {
	h := &testHost{Host: target.Host{ID: len(c.hosts) + 1, Joins: joins, Settings: c.settings, Dial: c.dial}}
	for i := range peers {
		h.Peers = append(h.Peers, address(i+1))
	}
	c.hosts = append(c.hosts, h)
	return h
}

// startJoiner starts a node that is no member yet.
func (c *testCluster) startJoiner() *testHost {
	h := c.addHost(len(c.hosts)+1, true)
	c.start(h)
	return h
}

func (c *testCluster) dial(ctx context.Context, addr string) (net.Conn, error) {
	listener, ok := c.listeners.Load(addr)
	if !ok {
		return nil, fmt.Errorf("%s is not listening", addr)
	}
	return listener.(*bufconn.Listener).DialContext(ctx)
}

// addressedListener gives a listener in memory the address of its host.
type addressedListener struct {
	net.Listener

	id int
}

func (l addressedListener) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address(l.id)))
}

func (c *testCluster) start(hosts ...*testHost) {
	listeners := make([]*bufconn.Listener, len(hosts))
	for i, h := range hosts {
		listeners[i] = bufconn.Listen(1 << 16)
		c.listeners.Store(address(h.ID), listeners[i])
	}
	for i, h := range hosts {
		alive, kill := context.WithCancel(context.Background())
		h.kill = kill
		host := h.Host
		host.Listener = addressedListener{Listener: listeners[i], id: h.ID}
		host.Sync = func(int) {
			select {
			case <-time.After(fsyncTime):
			case <-alive.Done():
			}
		}
		n, err := startNode(&host)
		require.NoError(c.t, err)
		h.node = n.(*Node)
		h.Saved = host.Saved
	}
}

func (c *testCluster) stop(hosts ...*testHost) {
	for _, h := range hosts {
		if h.node != nil {
			h.kill()
			h.node.Stop()
			h.node = nil
		}
	}
}

// await waits for a condition, for as long as grpc-go's backoff can last.
func (c *testCluster) await(what string, isMet func() bool) {
	c.t.Helper()
	for deadline := time.Now().Add(3 * time.Minute); !isMet(); time.Sleep(time.Millisecond) {
		require.True(c.t, time.Now().Before(deadline), "waiting for %s", what)
	}
}

// leader waits until a running node leads.
func (c *testCluster) leader() *testHost {
	c.t.Helper()
	var leader *testHost
	c.await("a leader", func() bool {
		for _, h := range c.hosts {
			if h.node != nil && h.node.Status().IsLeader {
				leader = h
			}
		}
		return leader != nil
	})
	return leader
}

// put repeats a put until a leader acknowledges it.
func (c *testCluster) put(key, value string) {
	c.t.Helper()
	c.await("a put", func() bool { return c.leader().node.Put(c.t.Context(), []byte(key), []byte(value)) == nil })
}

// awaitValue waits until the state machine of a node has a value.
func (c *testCluster) awaitValue(h *testHost, key, want string) {
	c.t.Helper()
	c.await(fmt.Sprintf("%s on node %d", key, h.ID), func() bool {
		value, _ := h.node.state.get([]byte(key))
		return string(value) == want
	})
}
