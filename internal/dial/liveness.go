package dial

import (
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"
)

// DeadConnTimeout is how long a node's host may leave packets unacknowledged before a connection to
// it is replaced. It allows for four retransmissions on a fast network, and [Liveness] extends it on
// a slow one.
//
// It exceeds the default election timeout. If only the connection for heartbeats dies silently, an idle
// follower therefore takes its leader for dead.
const DeadConnTimeout = 4 * time.Second

const (
	// retransmissionBudget is the minimum timeout as a multiple of TCP's retransmission timeout
	// (RTO). The RTO doubles with each attempt, so this allows for four retransmissions.
	retransmissionBudget = 1 + 2 + 4 + 8
	// probeInterval is the interval of TCP keepalive probes, and the longest time between checks.
	probeInterval = time.Second
	// keepaliveProbeCount is high enough that Liveness gives up on a connection before the kernel.
	keepaliveProbeCount = 60
)

// tcpState is what the kernel reports about a connection.
type tcpState struct {
	// silence is the time since the last acknowledgment if the kernel is waiting for one, and
	// otherwise 0.
	silence time.Duration
	// rto is the retransmission timeout without backoff, or 0 if the connection has been idle.
	rto time.Duration
	// retransmitting is true if data is unacknowledged although its RTO has expired.
	retransmitting bool
	// progress changes whenever new data gets through, in either direction and in any order.
	progress uint64
}

// EmulatedConn is a connection over an emulated link. It stands in for the kernel, which sees none of its faults.
type EmulatedConn interface {
	// SetUserTimeout sets TCP_USER_TIMEOUT, or clears it with 0.
	SetUserTimeout(timeout time.Duration)
	// Silence returns the time for which acknowledgments have been missing, with keepalive probes at the given interval,
	// and the retransmission timeout without backoff. It fails once the connection is closed.
	Silence(probeInterval time.Duration) (silence, rto time.Duration, err error)
	// Abort closes the connection, and discards what it has not sent.
	Abort()
}

// A watchedSocket is a connection together with the result of its last check.
type watchedSocket struct {
	read  func() (tcpState, error) // fails once the connection is closed
	abort func()

	state     tcpState
	checkedAt time.Time
}

// update records the result of a check.
//
// If packets are lost only on their way to the peer, the peer keeps retransmitting. The kernel takes
// each duplicate for an acknowledgment, although it acknowledges nothing new, so only progress ends
// the silence of a connection that is retransmitting.
func (s *watchedSocket) update(state tcpState, now time.Time) {
	if s.state.retransmitting && state.retransmitting && state.progress == s.state.progress {
		state.silence = s.state.silence + now.Sub(s.checkedAt)
	}
	s.state = state
	s.checkedAt = now
}

// Liveness closes those connections to a peer on which the peer's kernel has stopped acknowledging
// packets. That happens when a firewall or NAT loses its state, or when the peer's host loses
// power. It is safe for concurrent use, and needs no cleanup.
//
// TCP acknowledgments are a better liveness signal than responses to pings. They keep arriving
// while a large message crosses a slow link, and while the peer's process is starved of CPU. Idle
// connections send keepalive probes, so that dead ones are replaced before an election needs them.
//
// On a slow or congested link it takes longer to recover from a lost packet, so the timeout for all
// connections grows with the round-trip time of the slowest. TCP_USER_TIMEOUT, which grpc-go sets,
// is fixed, and can break a connection that is slowly recovering.
//
// Where this mechanism does not work, such as behind a TCP proxy, HTTP/2 pings detect a dead
// connection after 15 to 20 seconds.
type Liveness struct {
	// MinTimeout is the timeout on a fast network. 0 disables the checks.
	MinTimeout time.Duration
	// Log, if not nil, gets a warning for each dead connection.
	Log *slog.Logger

	mu      sync.Mutex
	sockets []*watchedSocket // while there are any, a timer is set to call check
}

// Dialer returns a dialer for grpc.WithContextDialer that watches the connections of dial. If dial
// is nil, it uses TCP.
func (l *Liveness) Dialer(dial Func) Func {
	dial = OrTCP(dial)
	return func(ctx context.Context, address string) (net.Conn, error) {
		conn, err := dial(ctx, address)
		if err == nil {
			l.Watch(conn)
		}
		return conn, err
	}
}

// Watch monitors a connection until it is closed. It ignores anything but an [EmulatedConn], a *net.TCPConn,
// and the wrappers whose NetConn methods lead to one.
func (l *Liveness) Watch(conn net.Conn) {
	if l.MinTimeout <= 0 {
		return
	}
	if emulated, ok := conn.(EmulatedConn); ok {
		emulated.SetUserTimeout(0)
		l.add(&watchedSocket{abort: emulated.Abort, read: func() (state tcpState, err error) {
			state.silence, state.rto, err = emulated.Silence(probeInterval)
			return state, err
		}})
	}
	type wrapper interface{ NetConn() net.Conn }
	for w, ok := conn.(wrapper); ok; w, ok = conn.(wrapper) {
		conn = w.NetConn()
	}
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		return
	}
	keepalive := net.KeepAliveConfig{
		Enable:   true,
		Idle:     probeInterval,
		Interval: probeInterval,
		Count:    keepaliveProbeCount,
	}
	if clearUserTimeout(socket) != nil || socket.SetKeepAliveConfig(keepalive) != nil {
		return // fall back to HTTP/2 pings
	}
	l.add(&watchedSocket{
		read: func() (tcpState, error) {
			_ = clearUserTimeout(socket) // grpc-go sets it after its dialer has returned
			return readTCPState(socket)
		},
		abort: func() {
			_ = socket.SetLinger(0) // the unsent data cannot be delivered anyway
			_ = socket.Close()
		},
	})
}

func (l *Liveness) add(socket *watchedSocket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sockets = append(l.sockets, socket)
	if len(l.sockets) == 1 {
		time.AfterFunc(probeInterval, l.check)
	}
}

// check closes dead connections, stops watching closed ones, and schedules the next check.
func (l *Liveness) check() {
	l.mu.Lock()
	defer l.mu.Unlock()

	timeout := l.MinTimeout
	l.sockets = slices.DeleteFunc(l.sockets, func(socket *watchedSocket) bool {
		state, err := socket.read()
		if err != nil {
			return true
		}
		socket.update(state, time.Now())
		timeout = max(timeout, retransmissionBudget*state.rto)
		return false
	})

	nextCheck := probeInterval
	l.sockets = slices.DeleteFunc(l.sockets, func(socket *watchedSocket) bool {
		silence := socket.state.silence
		if silence < timeout {
			nextCheck = min(nextCheck, timeout-silence)
			return false
		}
		if l.Log != nil {
			l.Log.Warn("closing a dead connection: the peer has stopped acknowledging packets", "silence", silence)
		}
		socket.abort() // the connection's reader reports the failure; see deadConnPattern
		return true
	})
	if len(l.sockets) > 0 {
		time.AfterFunc(nextCheck, l.check)
	}
}
