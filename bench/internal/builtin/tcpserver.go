package builtin

import (
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"sync"
)

// The protocol of the plain-TCP reference is the same between a client and the leader as between the
// leader and a follower. When a server is ready for a connection, it sends the size of all values as
// 8 bytes in big-endian order. Then the caller sends one request at a time:
//
//	request           response
//	tcpPut, a value   one byte, when a majority of the servers has the value
//	tcpGet            one byte, a value
const (
	tcpPut = 'p'
	tcpGet = 'g'
)

// TCPCommand is the raftbench subcommand that runs a server of the plain-TCP reference in a separate
// process.
const TCPCommand = "tcp-server"

const (
	// tcpRetainedBytes is the size of the recent values that a server of the plain-TCP reference keeps,
	// like raftkv's log. With a single buffer, the values would never leave the CPU's cache.
	tcpRetainedBytes = 64 << 20
	// tcpMaxUnacked is the number of values per client that the slowest follower may lack. A server has
	// at least that many buffers for each client.
	tcpMaxUnacked = 2
)

// TCPConfig configures one server of the plain-TCP reference.
type TCPConfig struct {
	// ValueSize is the size of all values in bytes.
	ValueSize int
	// Clients is the number of connections among which the server divides tcpRetainedBytes.
	Clients int
	// Followers are the addresses to which the server forwards puts. Only the leader has any.
	Followers []string
}

// ServeTCP runs a server of the plain-TCP reference on lis until ctx is done. It then closes lis and
// all connections, and returns nil. The server has no access control, and allocates buffers for each
// connection, so lis should listen on a loopback address.
func ServeTCP(ctx context.Context, lis net.Listener, cfg TCPConfig) error {
	var sessions sync.WaitGroup
	defer sessions.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = lis.Close() })

	for {
		conn, err := lis.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil // the listener was closed on purpose
			}
			return fmt.Errorf("plain-TCP server: %w", err)
		}
		// The protocol has no error responses. The caller sees that its connection was closed.
		sessions.Go(func() { _ = serveTCPConn(ctx, conn, cfg) })
	}
}

// tcpSlot holds one value. The kernel reads the value into it and writes the value from it, so it is
// never copied in user space.
type tcpSlot struct {
	// request is tcpPut followed by the value. It must not be modified while unacked is positive,
	// because a follower's goroutine may be sending it.
	request []byte
	acks    chan error // has room for the response of every follower
	unacked int        // followers whose response has not been taken from acks
}

// awaitAcks waits until at most the given number of followers have not acknowledged the value.
func (s *tcpSlot) awaitAcks(maxUnacked int) error {
	for s.unacked > maxUnacked {
		s.unacked--
		if err := <-s.acks; err != nil {
			return err
		}
	}
	return nil
}

// tcpSession serves one connection. It has a connection of its own to each follower, so that clients
// share nothing.
type tcpSession struct {
	conn      net.Conn
	ring      []tcpSlot
	followers []chan *tcpSlot // the queue of each follower's goroutine
	puts      int
	gets      int
}

// serveTCPConn serves requests until ctx is done or a connection fails, and then closes conn.
func serveTCPConn(ctx context.Context, conn net.Conn, cfg TCPConfig) error {
	var forwarders sync.WaitGroup
	defer forwarders.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.Close() })

	s := &tcpSession{conn: conn, ring: newTCPRing(cfg)}
	defer func() {
		for _, queue := range s.followers {
			close(queue)
		}
	}()
	for _, addr := range cfg.Followers {
		follower, _, err := dialTCP(ctx, addr)
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { _ = follower.Close() })
		queue := make(chan *tcpSlot, tcpMaxUnacked)
		s.followers = append(s.followers, queue)
		forwarders.Go(func() { forwardTCP(follower, queue) })
	}
	if _, err := conn.Write(binary.BigEndian.AppendUint64(nil, uint64(cfg.ValueSize))); err != nil {
		return err
	}
	return s.serve()
}

// newTCPRing returns the buffers of one connection. It writes to all of their pages, so that the
// measured operations take no page faults.
func newTCPRing(cfg TCPConfig) []tcpSlot {
	const pageSize = 4096
	share := tcpRetainedBytes / max(1, cfg.Clients)
	ring := make([]tcpSlot, max(tcpMaxUnacked, share/max(pageSize, cfg.ValueSize)))
	for i := range ring {
		request := make([]byte, 1+cfg.ValueSize)
		for offset := 0; offset < len(request); offset += pageSize {
			request[offset] = tcpPut
		}
		ring[i] = tcpSlot{request: request, acks: make(chan error, len(cfg.Followers))}
	}
	return ring
}

func (s *tcpSession) serve() error {
	op := make([]byte, 1)
	for {
		_, err := io.ReadFull(s.conn, op)
		switch {
		case err != nil:
		case op[0] == tcpPut:
			err = s.put()
		case op[0] == tcpGet:
			err = s.get()
		default:
			err = fmt.Errorf("unknown request %q", op[0])
		}
		if err != nil {
			return err
		}
	}
}

// put receives a value, forwards it to all followers, and responds when a majority has it.
func (s *tcpSession) put() error {
	// This also frees the next slot, which holds that value or an older one.
	if s.puts >= tcpMaxUnacked {
		if err := s.slot(s.puts - tcpMaxUnacked).awaitAcks(0); err != nil {
			return err
		}
	}
	slot := s.slot(s.puts)
	s.puts++
	if _, err := io.ReadFull(s.conn, slot.request[1:]); err != nil {
		return err
	}

	slot.unacked = len(s.followers)
	for _, queue := range s.followers {
		queue <- slot
	}
	acksNeeded := (len(s.followers) + 1) / 2 // together with this server, that is a majority
	if err := slot.awaitAcks(len(s.followers) - acksNeeded); err != nil {
		return err
	}
	_, err := s.conn.Write(slot.request[:1])
	return err
}

// get responds with the next value of the ring. Like a lease read, it involves no follower.
func (s *tcpSession) get() error {
	_, err := s.conn.Write(s.slot(s.gets).request)
	s.gets++
	return err
}

func (s *tcpSession) slot(sequence int) *tcpSlot { return &s.ring[sequence%len(s.ring)] }

// forwardTCP sends each value in queue to a follower, and reports the outcome to the value's slot.
func forwardTCP(follower net.Conn, queue <-chan *tcpSlot) {
	ack := make([]byte, 1)
	for slot := range queue {
		_, err := follower.Write(slot.request)
		if err == nil {
			_, err = io.ReadFull(follower, ack)
		}
		slot.acks <- err
	}
}

// dialTCP connects to a server of the plain-TCP reference, and waits until that is ready.
func dialTCP(ctx context.Context, addr string) (conn net.Conn, valueSize uint64, err error) {
	conn, err = new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, 0, err
	}
	if valueSize, err = readTCPGreeting(ctx, conn); err != nil {
		_ = conn.Close()
		return nil, 0, err
	}
	return conn, valueSize, nil
}

func readTCPGreeting(ctx context.Context, conn net.Conn) (valueSize uint64, err error) {
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	err = binary.Read(conn, binary.BigEndian, &valueSize)
	return valueSize, err
}
