package listener

import (
	"container/list"
	"io"
	"log/slog"
	"net"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// HandshakeTimeout is how long a client may take to send its preface. Servers should use the same
// timeout for the rest of the handshake.
const HandshakeTimeout = 5 * time.Second

const (
	// When a stage is full, a connection is protected from eviction for prefaceGracePeriod while its
	// preface is incomplete, and for handshakeGracePeriod in each later stage.
	prefaceGracePeriod   = 50 * time.Millisecond
	handshakeGracePeriod = time.Second

	// handshakeWindow is the number of handshakes that a listener has in progress at a time. Without
	// it, a burst of connections from a slow client machine would overload that machine until all its
	// handshakes time out.
	handshakeWindow = 128
	// stallTimeout is the age at which a handshake stops counting against handshakeWindow, provided
	// that a later handshake has succeeded or that none has succeeded for as long.
	stallTimeout = 500 * time.Millisecond

	// fullRetryInterval is how often a full listener checks whether it can evict a connection.
	fullRetryInterval = 5 * time.Millisecond
)

// Config configures a listener. All fields except NewConnState are required.
type Config struct {
	// Protocol is what clients speak first on the port.
	Protocol Protocol
	// FileReserve is the number of file descriptors that connections must leave unused. At most half
	// of the process's limit is reserved.
	FileReserve uint64
	// MemoryLimit is the memory limit of the process in bytes, from which the listener derives the
	// maximum number of pending connections.
	MemoryLimit int64
	// CPULimiter limits the handshakes that compute at once. All listeners of a node share it.
	CPULimiter CPULimiter
	// NewConnState returns the value that [Addr.ConnState] reports for a connection that Accept is
	// about to return. The value is closed each time the connection is.
	NewConnState func(Addr) io.Closer
	// Logger receives rate-limited warnings about rejected connections.
	Logger *slog.Logger
}

// limitListener is the net.Listener that New returns.
type limitListener struct {
	net.Listener

	cfg        Config
	limits     pendingLimits
	logLimiter rate.Sometimes

	startOnce  sync.Once
	wakeup     chan struct{} // capacity 1; signals a newly ready connection or a finished handshake
	acceptErrs chan error    // errors of the inner listener
	closed     chan struct{}

	mu sync.Mutex
	// The stages are lists of *handshakingConn, with the oldest connection first.
	reading, ready, handshaking list.List
	// lastSuccess is when the most recent handshake succeeded.
	lastSuccess time.Time
	// newestSuccessStart is the latest start time of a successful handshake. Handshakes that started
	// earlier and are still in progress have been overtaken.
	newestSuccessStart time.Time
}

// New returns a listener that accepts connections from inner and applies the limits that the
// package comment describes. The remote address of each connection is an [Addr]. Closing the
// listener closes inner and all connections that haven't completed their handshake.
func New(inner net.Listener, cfg Config) net.Listener { return newLimitListener(inner, cfg) }

func newLimitListener(inner net.Listener, cfg Config) *limitListener {
	return &limitListener{
		Listener:   inner,
		cfg:        cfg,
		limits:     newPendingLimits(cfg.MemoryLimit, fileLimit()),
		logLimiter: rate.Sometimes{Interval: 10 * time.Second},
		wakeup:     make(chan struct{}, 1),
		acceptErrs: make(chan error),
		closed:     make(chan struct{}),
	}
}

// Accept implements net.Listener. It returns a connection only when there is CPU time for its
// handshake, so that the server's timeout doesn't run while thousands of other clients are served.
func (l *limitListener) Accept() (net.Conn, error) {
	l.startOnce.Do(func() { go l.acceptLoop() })
	for {
		conn, full := l.dequeue()
		if conn != nil {
			if !conn.handshakeDone.Load() {
				conn.acquireCPU()
			}
			if l.cfg.NewConnState != nil {
				conn.state = l.cfg.NewConnState(Addr{Addr: conn.Conn.RemoteAddr(), conn: conn})
			}
			return conn, nil
		}

		var retry <-chan time.Time
		if full {
			retry = time.After(fullRetryInterval)
		}
		select {
		case <-l.wakeup:
		case <-retry:
		case err := <-l.acceptErrs:
			return nil, err
		case <-l.closed:
			return nil, net.ErrClosed
		}
	}
}

// dequeue takes a ready connection from the accept queue. It returns nil if there is none, or if
// there is no capacity for its handshake, in which case full is true. It takes the newest
// connection, whose latency then doesn't depend on how many connections arrived before it.
func (l *limitListener) dequeue() (conn *handshakingConn, full bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ready.Len() == 0 {
		return nil, false
	}
	conn = connAt(l.ready.Back())
	if conn.handshakeDone.Load() {
		conn.moveToLocked(nil)
		return conn, false
	}
	if !l.admitHandshakeLocked() {
		return nil, true
	}
	conn.moveToLocked(&l.handshaking)
	return conn, false
}

// admitHandshakeLocked reports whether another handshake may start. It evicts a stalled one if that
// is necessary to stay within the limit.
func (l *limitListener) admitHandshakeLocked() bool {
	window := min(handshakeWindow, l.limits.maxHandshakes)
	if l.handshaking.Len() < window {
		return true
	}

	oldestInWindow := l.handshaking.Back()
	for range window - 1 {
		oldestInWindow = oldestInWindow.Prev()
	}
	start := connAt(oldestInWindow).stageStart
	overtaken := start.Before(l.newestSuccessStart)
	noRecentSuccess := time.Since(l.lastSuccess) >= stallTimeout
	stalled := (overtaken || noRecentSuccess) && time.Since(start) >= stallTimeout
	if !stalled {
		return false
	}
	return l.handshaking.Len() < l.limits.maxHandshakes || l.evictLocked(&l.handshaking, handshakeGracePeriod)
}

// acceptLoop moves connections from the inner listener to the accept queue until l is closed.
func (l *limitListener) acceptLoop() {
	for sequence := uint64(0); ; sequence++ {
		raw, err := l.Listener.Accept()
		if err != nil {
			select {
			case l.acceptErrs <- err: // the server decides whether to continue
				continue
			case <-l.closed:
				return
			}
		}

		// The kernel assigns the lowest free descriptor, so at least fd descriptors are open.
		fd, limit := fileDescriptor(raw)
		if maxOpen := limit - min(l.cfg.FileReserve, limit/2); fd >= maxOpen {
			l.reject(raw, "too many open files", "open", fd, "max_open", maxOpen, "limit", limit)
			continue
		}

		conn := &handshakingConn{Conn: raw, listener: l, sequence: sequence}
		for !l.tryEnqueue(conn) {
			select {
			case <-time.After(fullRetryInterval):
			case <-l.closed:
				_ = raw.Close()
				return
			}
		}
		go l.awaitPreface(conn)
	}
}

// tryEnqueue adds a connection to the accept queue. It returns false if the listener is closed, or
// if the queue is full and no connection can be evicted yet.
func (l *limitListener) tryEnqueue(conn *handshakingConn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed() {
		return false
	}
	if l.reading.Len()+l.ready.Len() >= l.limits.maxQueued {
		evicted := l.evictLocked(&l.reading, prefaceGracePeriod) || l.evictLocked(&l.ready, handshakeGracePeriod)
		if !evicted {
			return false
		}
	}
	conn.moveToLocked(&l.reading)
	return true
}

// awaitPreface reads a connection's preface and then marks the connection as ready. It closes the
// connection if reading fails.
func (l *limitListener) awaitPreface(conn *handshakingConn) {
	preface, state, err := readPreface(conn.Conn, l.cfg.Protocol)
	if err != nil {
		_ = conn.Close()
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if conn.stage == nil {
		return // evicted in the meantime
	}
	conn.unreadPreface = preface
	conn.handshakeDone.Store(state == prefaceComplete)
	conn.moveToLocked(&l.ready)

	// Keep the list in order of arrival. The goroutines of a burst finish in any order, which must not
	// bury the burst's last connection under earlier ones.
	for prev := conn.element.Prev(); prev != nil && connAt(prev).sequence > conn.sequence; prev = conn.element.Prev() {
		l.ready.MoveBefore(conn.element, prev)
	}
	l.wake()
}

// wake makes a blocked Accept check the queue again.
func (l *limitListener) wake() {
	select {
	case l.wakeup <- struct{}{}:
	default:
	}
}

// evictLocked closes the oldest connection that has been in a stage for at least gracePeriod, and
// reports whether there was one. It skips handshakes that are waiting for this node rather than for
// the client.
func (l *limitListener) evictLocked(stage *list.List, gracePeriod time.Duration) bool {
	for e := stage.Front(); e != nil; e = e.Next() {
		conn := connAt(e)
		if time.Since(conn.stageStart) < gracePeriod {
			break
		}
		if conn.waitingForCPU.Load() || conn.holdsCPU.Load() {
			continue
		}
		conn.moveToLocked(nil)
		l.reject(conn.Conn, "too many incomplete handshakes",
			"max_waiting", l.limits.maxQueued, "max_in_progress", l.limits.maxHandshakes)
		return true
	}
	return false
}

// reject closes a connection and logs the reason with the given attributes, subject to rate
// limiting.
func (l *limitListener) reject(conn net.Conn, reason string, attrs ...any) {
	_ = conn.Close()
	l.logLimiter.Do(func() {
		l.cfg.Logger.Warn("rejected connections", append([]any{"reason", reason, "addr", l.Addr()}, attrs...)...)
	})
}

func (l *limitListener) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// Close implements net.Listener. It also aborts incomplete handshakes, which a server that is
// stopping would otherwise wait for.
func (l *limitListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isClosed() {
		close(l.closed)
	}
	for _, stage := range []*list.List{&l.reading, &l.ready, &l.handshaking} {
		for stage.Len() > 0 {
			conn := connAt(stage.Front())
			conn.moveToLocked(nil)
			_ = conn.Conn.Close()
		}
	}
	return l.Listener.Close()
}

// connAt returns the connection in an element of a stage.
func connAt(e *list.Element) *handshakingConn { return e.Value.(*handshakingConn) }
