package node

import (
	"container/list"
	"errors"
	"log/slog"
	"math"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/time/rate"
)

// Number of file descriptors that a port's connections leave free. Client connections leave room
// for peers and the debug port, and all connections for files in the data folder.
const (
	spareOfClients = 128
	spareOfPeers   = 32
)

const (
	// Approximate memory of a connection in the lobby, and the most that one takes during its handshake.
	lobbyBytes     = 8 << 10
	handshakeBytes = 128 << 10
	// maxHandshakeInput is the number of bytes after which a client must have finished its handshake.
	maxHandshakeInput = 64 << 10

	// When a port is full, a connection is safe from eviction for greetingTime while its greeting is incomplete, and
	// for handshakeTime in each later stage.
	greetingTime  = 50 * time.Millisecond
	handshakeTime = time.Second
	// A port works on handshakeWindow handshakes at a time, so that a burst doesn't overwhelm slow clients until their
	// handshakes time out. A handshake stops counting after stallTime if a later one has succeeded, or if none has
	// succeeded for that long.
	handshakeWindow = 128
	stallTime       = 500 * time.Millisecond
	// fullRecheck is how often a full port looks for room.
	fullRecheck = 5 * time.Millisecond
)

// pendingLimits bound the connections of one port that have not finished their handshake.
type pendingLimits struct {
	lobby      int // connections that the server has not seen yet
	handshakes int // connections whose handshake the server has begun
}

// newPendingLimits derives the limits from the process's memory limit in bytes and its limit of open files. Unless
// memory is so scarce that the minimums apply, a port's pending connections take less than 5% of it.
func newPendingLimits(memory int64, files uint64) pendingLimits {
	lobby := min(max(memory/64/lobbyBytes, 2048), 16384)
	handshakes := min(max(memory/32/handshakeBytes, 512), 4096)
	return pendingLimits{
		lobby:      int(max(1, min(uint64(lobby), files/8))),
		handshakes: int(max(1, min(uint64(handshakes), files/16))),
	}
}

// sparingListener keeps unauthenticated connections from delaying others, and bounds what they cost. A new connection
// passes through up to three stages:
//
//	greeting    a goroutine reads the client's first message into a small buffer
//	ready       the greeting is complete, and Accept returns the newest such connection
//	handshakes  with TLS, the server computes its part and waits for the client's
//
// The first two stages are the lobby, where a connection costs little more than its socket. If the lobby or the last
// stage is full, the connection that has been there the longest makes room. When descriptors are scarce, the listener
// closes new connections, so that clients try another node.
type sparingListener struct {
	net.Listener

	protocol portProtocol
	limits   pendingLimits
	turns    turns
	spare    uint64
	log      *slog.Logger
	some     rate.Sometimes // of the refusals are logged

	started  sync.Once
	changed  chan struct{} // capacity 1; signals a new connection in ready, or room for one
	failures chan error    // of the inner listener
	closed   chan struct{}

	mu                          sync.Mutex
	greeting, ready, handshakes list.List // of *stranger, the oldest first
	succeeded                   time.Time // when the last handshake did
	overtaken                   time.Time // handshakes that began before it were overtaken by one that succeeded
}

func (n *Node) sparing(l net.Listener, spare uint64, protocol portProtocol) *sparingListener {
	if n.certificate != nil {
		protocol = speaksTLS
	}
	return &sparingListener{
		Listener: l, protocol: protocol, limits: newPendingLimits(n.cfg.memoryLimit(), fileLimit()),
		turns: n.turns, spare: spare, log: n.log, some: rate.Sometimes{Interval: 10 * time.Second},
		changed: make(chan struct{}, 1), failures: make(chan error), closed: make(chan struct{}),
	}
}

// Accept implements net.Listener. A handshake begins only when there is CPU time for it, so that the server's timeout
// doesn't run while thousands of other clients are served.
func (l *sparingListener) Accept() (net.Conn, error) {
	l.started.Do(func() { go l.fillLobby() })
	for {
		s, full := l.next()
		if s != nil {
			if !s.established.Load() {
				s.takeTurn()
			}
			return s, nil
		}
		var recheck <-chan time.Time
		if full {
			recheck = time.After(fullRecheck)
		}
		select {
		case <-l.changed:
		case <-recheck:
		case err := <-l.failures:
			return nil, err
		case <-l.closed:
			return nil, net.ErrClosed
		}
	}
}

// next takes a connection out of the lobby, if one is ready and there is room for its handshake. It takes the newest,
// whose delay then doesn't depend on how many connections came before it.
func (l *sparingListener) next() (s *stranger, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ready.Len() == 0 {
		return nil, false
	}
	s = l.ready.Back().Value.(*stranger)
	if s.established.Load() {
		s.moveTo(nil)
		return s, false
	}
	if !l.makeRoomForHandshake() {
		return nil, true
	}
	s.moveTo(&l.handshakes)
	return s, false
}

// makeRoomForHandshake reports whether another handshake may begin. The caller holds mu.
func (l *sparingListener) makeRoomForHandshake() bool {
	window := min(handshakeWindow, l.limits.handshakes)
	if l.handshakes.Len() < window {
		return true
	}
	oldestInWindow := l.handshakes.Back()
	for range window - 1 {
		oldestInWindow = oldestInWindow.Prev()
	}
	startTime := oldestInWindow.Value.(*stranger).since
	leftBehind := startTime.Before(l.overtaken) || time.Since(l.succeeded) >= stallTime
	stalled := leftBehind && time.Since(startTime) >= stallTime
	return stalled && (l.handshakes.Len() < l.limits.handshakes || l.evict(&l.handshakes, handshakeTime))
}

// fillLobby accepts connections until the listener is closed.
func (l *sparingListener) fillLobby() {
	for arrival := uint64(0); ; arrival++ {
		conn, err := l.Listener.Accept()
		if err != nil {
			select {
			case l.failures <- err: // the server decides whether to go on
				continue
			case <-l.closed:
				return
			}
		}
		number, limit := descriptor(conn)
		if most := limit - min(l.spare, limit/2); number >= most {
			l.refuse(conn, "too many file descriptors are open", "open", number, "most", most, "limit", limit)
			continue
		}
		s := &stranger{Conn: conn, port: l, arrival: arrival, responses: newAccount()}
		for !l.enterLobby(s) {
			select {
			case <-time.After(fullRecheck):
			case <-l.closed:
				_ = conn.Close()
				return
			}
		}
		go l.awaitGreeting(s)
	}
}

// enterLobby returns false if there is no room, or if the listener is closed.
func (l *sparingListener) enterLobby(s *stranger) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	full := l.greeting.Len()+l.ready.Len() >= l.limits.lobby
	if l.isClosed() || full && !l.evict(&l.greeting, greetingTime) && !l.evict(&l.ready, handshakeTime) {
		return false
	}
	s.moveTo(&l.greeting)
	return true
}

// awaitGreeting moves a connection to ready when its greeting is complete, or closes it.
func (l *sparingListener) awaitGreeting(s *stranger) {
	data, state, err := readGreeting(s.Conn, l.protocol)
	if err != nil {
		_ = s.Close()
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if s.stage == nil { // it was evicted
		return
	}
	s.unread = data
	s.established.Store(state == greetingComplete)
	s.moveTo(&l.ready)
	// The goroutines of a burst run in any order, which must not bury its last connection.
	for before := s.place.Prev(); before != nil && before.Value.(*stranger).arrival > s.arrival; before = s.place.Prev() {
		l.ready.MoveBefore(s.place, before)
	}
	l.wake()
}

// wake makes Accept look for work.
func (l *sparingListener) wake() {
	select {
	case l.changed <- struct{}{}:
	default:
	}
}

// evict closes the oldest connection of a stage, if it has been there for at least patience. It spares handshakes
// that this node is computing or holding up. The caller holds mu.
func (l *sparingListener) evict(stage *list.List, patience time.Duration) bool {
	for e := stage.Front(); e != nil; e = e.Next() {
		s := e.Value.(*stranger)
		if time.Since(s.since) < patience {
			break
		}
		if s.queued.Load() || s.computes.Load() {
			continue
		}
		s.moveTo(nil)
		l.refuse(s.Conn, "too many handshakes are unfinished",
			"max_waiting", l.limits.lobby, "max_in_progress", l.limits.handshakes)
		return true
	}
	return false
}

func (l *sparingListener) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// Close implements net.Listener. It ends unfinished handshakes, for which a server that stops would
// wait.
func (l *sparingListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isClosed() {
		close(l.closed)
	}
	for _, stage := range []*list.List{&l.greeting, &l.ready, &l.handshakes} {
		for stage.Len() > 0 {
			s := stage.Front().Value.(*stranger)
			s.moveTo(nil)
			_ = s.Conn.Close()
		}
	}
	return l.Listener.Close()
}

func (l *sparingListener) refuse(conn net.Conn, reason string, figures ...any) {
	_ = conn.Close()
	l.some.Do(func() {
		l.log.Warn("refused connections", append([]any{"reason", reason, "addr", l.Addr()}, figures...)...)
	})
}

// stranger is a connection that may still be in its handshake. The servers of gRPC and net/http set
// a deadline for TLS and the first bytes of HTTP, and clear it afterwards.
type stranger struct {
	net.Conn

	port      *sparingListener
	arrival   uint64  // position in the order of the port's connections
	responses account // in the budget for responses

	// With port.mu.
	stage *list.List // nil if the connection is established or closed
	place *list.Element
	since time.Time // when it entered the stage

	// Of the goroutine that reads.
	unread   []byte // the part of the greeting that the server has not read yet
	received int    // bytes that the handshake has read after the greeting

	replayed    atomic.Bool // the server has read the whole greeting
	established atomic.Bool // the handshake is over
	queued      atomic.Bool // it waits for a turn
	computes    atomic.Bool // it has a turn

	lowWatermark sync.Once // see showProgress
}

// moveTo moves the connection to the end of a stage, or with nil out of all stages. The caller holds port.mu.
func (s *stranger) moveTo(stage *list.List) {
	if s.stage != nil {
		s.stage.Remove(s.place)
	}
	s.stage = stage
	if stage != nil {
		s.place = stage.PushBack(s)
		s.since = time.Now()
	}
}

// finish ends the handshake.
func (s *stranger) finish(success bool) {
	if s.established.Swap(true) {
		return
	}
	s.endTurn()
	s.port.mu.Lock()
	defer s.port.mu.Unlock()
	if success && s.stage != nil {
		s.port.succeeded = time.Now()
		if s.since.After(s.port.overtaken) {
			s.port.overtaken = s.since
		}
	}
	s.moveTo(nil)
	s.port.wake()
}

var errLongHandshake = errors.New("the client sent more than 64 KiB without finishing its handshake")

// Read implements net.Conn. A handshake computes between two reads, and needs a turn for it.
func (s *stranger) Read(p []byte) (int, error) {
	if len(s.unread) > 0 {
		n := copy(p, s.unread)
		s.unread = s.unread[n:]
		if len(s.unread) == 0 {
			s.unread = nil
			s.replayed.Store(true)
		}
		return n, nil
	}
	if s.established.Load() {
		return s.Conn.Read(p)
	}
	s.endTurn()
	if s.received > maxHandshakeInput {
		return 0, errLongHandshake
	}
	n, err := s.Conn.Read(p)
	s.received += n
	if err == nil {
		s.takeTurn()
	}
	return n, err
}

func (s *stranger) takeTurn() {
	s.queued.Store(true)
	s.port.turns <- struct{}{}
	s.computes.Store(true)
	s.queued.Store(false)
	if s.established.Load() { // it was closed meanwhile
		s.endTurn()
	}
}

func (s *stranger) endTurn() {
	if s.computes.Swap(false) {
		<-s.port.turns
	}
}

// clientAddr is the address of a client with its connection.
type clientAddr struct {
	net.Addr

	conn *stranger
}

// SyscallConn implements syscall.Conn, once the handshake is finished and the server has read the greeting.
func (s *stranger) SyscallConn() (syscall.RawConn, error) {
	if conn, ok := s.Conn.(syscall.Conn); ok && s.established.Load() && s.replayed.Load() {
		return conn.SyscallConn()
	}
	return nil, errors.ErrUnsupported
}

// RemoteAddr implements net.Conn.
func (s *stranger) RemoteAddr() net.Addr { return clientAddr{s.Conn.RemoteAddr(), s} }

// showProgress lets the kernel take no more than 128 KiB that it can't send yet. With megabytes there, a slow
// client would seem to take nothing for seconds.
func (s *stranger) showProgress() {
	const tcpNotsentLowat = 25 // package syscall lacks it
	conn, ok := s.Conn.(syscall.Conn)
	if !ok || runtime.GOOS != "linux" {
		return
	}
	s.lowWatermark.Do(func() {
		if raw, err := conn.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // older kernels may lack the option
				_ = syscall.SetsockoptInt(int(fd), syscall.IPPROTO_TCP, tcpNotsentLowat, 128<<10)
			})
		}
	})
}

// SetDeadline implements net.Conn. Without a deadline the handshake is finished.
func (s *stranger) SetDeadline(t time.Time) error {
	if t.IsZero() {
		s.finish(true)
	}
	return s.Conn.SetDeadline(t)
}

// SetReadDeadline implements net.Conn, like SetDeadline.
func (s *stranger) SetReadDeadline(t time.Time) error {
	if t.IsZero() {
		s.finish(true)
	}
	return s.Conn.SetReadDeadline(t)
}

// Close implements net.Conn.
func (s *stranger) Close() error {
	s.finish(false)
	return s.Conn.Close()
}

// turns is a semaphore for the handshakes of all ports. They compute far more than operations do, so they get half
// of the cores at most. Each port waits for one new handshake at a time, so those in progress finish first, and a
// flood on one port doesn't hold up the others.
type turns chan struct{}

func newTurns() turns { return make(turns, max(1, runtime.GOMAXPROCS(0)/2)) }

// fileLimit returns how many files the process may open.
func fileLimit() uint64 {
	var rlimit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &rlimit) != nil {
		return math.MaxUint64
	}
	return rlimit.Cur
}

// descriptor returns the number of a connection's file descriptor, and the limit of
// numbers. The kernel uses the lowest free number, so at least as many are open.
func descriptor(conn net.Conn) (number, limit uint64) {
	c, ok := conn.(syscall.Conn)
	if !ok {
		return 0, 1 // in memory
	}
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { number = uint64(fd) }) // 0 of one that was closed
	}
	return number, fileLimit()
}
