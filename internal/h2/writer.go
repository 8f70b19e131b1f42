package h2

import (
	"encoding/binary"
	"io"
	"math"
	"net"
	"runtime"
	"slices"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/net/http2"
)

// frameWriter is the sending half of a connection, used by both the client and the server. It
// implements flow control, and coalesces the frames of many calls into few writes. Its methods
// require mu, unless they say otherwise.
type frameWriter struct {
	netConn net.Conn
	rawConn syscall.Conn // the socket below netConn, or nil if the connection is encrypted

	rawRead  rawIO
	rawWrite rawIO

	mu sync.Mutex
	// changed is signaled when bytes were written, a window grew, a stream closed or the
	// connection failed.
	changed sync.Cond
	out     []byte // output buffer: frames that have yet to be written
	spare   []byte // the previous output buffer, kept for reuse
	maxOut  int    // size of out in bytes above which producers must wait
	fill    func() // adds the frames that were waiting for room in out
	writing bool   // a goroutine is flushing out
	err     error  // why the connection can no longer be written to

	connWindow          int // connection-level send window in bytes
	initialStreamWindow int // the peer's SETTINGS_INITIAL_WINDOW_SIZE
	maxStreams          int // the peer's SETTINGS_MAX_CONCURRENT_STREAMS; 0 until its first SETTINGS
	headerEncoder       *hpackEncoder
}

func (l *frameWriter) init(c net.Conn, maxOut int, fill func()) {
	l.netConn = c
	l.maxOut = maxOut
	l.fill = fill
	l.headerEncoder = newHPACKEncoder()
	l.connWindow = initialWindowSize
	l.initialStreamWindow = initialWindowSize
	l.changed.L = &l.mu
	l.rawRead.run = func(fd uintptr) bool {
		l.rawRead.n = rawSyscall(syscall.SYS_READ, fd, l.rawRead.buf)
		return l.rawRead.n >= 0
	}
	l.rawWrite.run = func(fd uintptr) bool {
		l.rawWrite.n = rawSyscall(syscall.SYS_WRITE, fd, l.rawWrite.buf)
		return true
	}
}

// flushAsync starts a goroutine that flushes the output buffer, unless a flush is already running.
func (l *frameWriter) flushAsync() {
	if l.writing || l.err != nil {
		return
	}
	l.writing = true
	go func() {
		runtime.Gosched() // let runnable goroutines add their frames to this write
		l.mu.Lock()
		defer l.mu.Unlock()
		l.flush(func() bool { return false })
	}()
}

// flush writes until the output buffer is empty. If shouldStop returns true first, another
// goroutine takes over. The caller must have set l.writing. flush releases mu during each write.
func (l *frameWriter) flush(shouldStop func() bool) {
	for l.fill(); len(l.out) > 0 && l.err == nil && !shouldStop(); l.fill() {
		batch := l.out
		l.out = l.spare[:0]
		l.spare = nil
		l.mu.Unlock()
		_, err := l.netConn.Write(batch)
		l.mu.Lock()
		l.recycle(batch)
		if err != nil {
			l.fail(err)
		}
		l.changed.Broadcast()
	}
	l.writing = false
	if len(l.out) > 0 {
		l.flushAsync()
	}
	l.changed.Broadcast()
}

// flushWithoutBlocking is like flush, for a goroutine that must not wait for the peer. It writes
// until the socket buffer is full or shouldStop returns true, and leaves the rest to another
// goroutine.
func (l *frameWriter) flushWithoutBlocking(socket syscall.RawConn, shouldStop func() bool) {
	for full := false; len(l.out) > 0 && l.err == nil && !full && !shouldStop(); {
		batch := l.out
		l.out = l.spare[:0]
		l.spare = nil
		l.mu.Unlock()
		n := l.writeNonblocking(socket, batch)
		l.mu.Lock()
		if full = n < len(batch); full {
			l.out = slices.Insert(l.out, 0, batch[n:]...)
		}
		l.recycle(batch)
		l.fill()
	}
	l.writing = false
	if len(l.out) > 0 {
		l.flushAsync()
	}
}

// recycle keeps a written buffer for the next frames, unless it is unusually large.
func (l *frameWriter) recycle(batch []byte) {
	if cap(batch)/2 <= l.maxOut {
		l.spare = batch
	}
}

// rawIO holds the state for reading or writing a socket without allocating. It is not safe for
// concurrent use.
type rawIO struct {
	buf []byte
	n   int // result of rawSyscall
	run func(fd uintptr) (done bool)
}

// writeNonblocking writes as much of b as the socket accepts without blocking, and returns the
// number of bytes written. It ignores errors, which the next blocking write reports.
func (l *frameWriter) writeNonblocking(socket syscall.RawConn, b []byte) int {
	w := &l.rawWrite
	w.buf = b
	w.n = 0
	_ = socket.Write(w.run)
	w.buf = nil
	return max(0, w.n)
}

// tryFlush writes as much of the output buffer as the socket accepts, and leaves the rest to
// another goroutine. It never blocks.
func (l *frameWriter) tryFlush() {
	if l.writing || l.err != nil {
		return
	}
	l.fill()
	if socket := l.socket(); socket != nil && len(l.out) > 0 {
		l.out = l.out[:copy(l.out, l.out[l.writeNonblocking(socket, l.out):])]
	}
	if l.fill(); len(l.out) > 0 { // the write may have made room for more frames
		l.flushAsync()
	}
	l.changed.Broadcast()
}

// read is equivalent to netConn.Read, but cheaper on an unencrypted socket. It does not require mu.
func (l *frameWriter) read(b []byte) (n int, err error) {
	socket := l.socket()
	if socket == nil {
		return l.netConn.Read(b)
	}
	r := &l.rawRead
	r.buf = b
	r.n = 0
	err = socket.Read(r.run)
	n = r.n
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// socket returns the raw socket, or nil if the connection is encrypted or still in its handshake.
func (l *frameWriter) socket() syscall.RawConn {
	if l.rawConn != nil {
		if socket, err := l.rawConn.SyscallConn(); err == nil {
			return socket
		}
	}
	return nil
}

// rawSyscall reads or writes a nonblocking socket. It returns the number of bytes transferred, -1
// if the call would block, or 0 at end of file and on errors.
//
// It bypasses the scheduler: in an idle process, an ordinary system call wakes the runtime's sysmon
// thread, which costs more than the call itself.
func rawSyscall(call, fd uintptr, b []byte) int {
	data := unsafe.Pointer(unsafe.SliceData(b)) //nolint:gosec // the system call needs the address
	n, _, err := syscall.RawSyscall(call, fd, uintptr(data), uintptr(len(b)))
	if err != 0 && err != syscall.EAGAIN {
		return 0
	}
	return int(n)
}

// fail records a write error and closes the connection, so that the reader fails too.
func (l *frameWriter) fail(err error) {
	l.err = err
	_ = l.netConn.Close()
}

// outgoingMessage is a gRPC message that is being sent.
type outgoingMessage struct {
	id         uint32
	window     int    // the stream's send window, relative to initialStreamWindow
	head, tail []byte // the unsent bytes are head followed by tail
}

func (o *outgoingMessage) unsent() int { return len(o.head) + len(o.tail) }

// appendData adds one DATA frame of a message to the output buffer, as large as flow control
// allows, and returns its payload size. It returns 0 if a window is exhausted or the buffer is
// full. The message's last frame gets the flags in last.
func (l *frameWriter) appendData(o *outgoingMessage, last http2.Flags) int {
	n := min(o.unsent(), maxFrameSize, l.connWindow, l.initialStreamWindow+o.window)
	if n <= 0 || len(l.out) > l.maxOut {
		return 0
	}
	var flags http2.Flags
	if n == o.unsent() {
		flags = last
	}
	l.out = appendFrameHeader(l.out, http2.FrameData, flags, o.id, n)
	fromHead := min(n, len(o.head))
	l.out = append(append(l.out, o.head[:fromHead]...), o.tail[:n-fromHead]...)
	o.head = o.head[fromHead:]
	o.tail = o.tail[n-fromHead:]
	l.connWindow -= n
	o.window -= n
	return n
}

// appendNextData schedules streams round robin. It adds one DATA frame of the first call in the
// queue whose stream window is open, and returns that call and the payload size, which is 0 if no
// call can send. The call moves to the end of the queue, or leaves it after its last frame.
func appendNextData[T interface{ pending() *outgoingMessage }](
	l *frameWriter,
	queue *[]T,
	last http2.Flags,
) (call T, sent int) {
	if l.connWindow <= 0 || len(l.out) > l.maxOut {
		return call, 0
	}
	for range len(*queue) {
		call = (*queue)[0]
		sent = l.appendData(call.pending(), last)
		if call.pending().unsent() == 0 {
			*queue = (*queue)[1:]
		} else if len(*queue) > 1 {
			*queue = append((*queue)[1:], call)
		}
		if sent > 0 {
			break
		}
	}
	return call, sent
}

// appendPingAck acknowledges a PING frame.
func (l *frameWriter) appendPingAck(f frame) {
	l.out = append(appendFrameHeader(l.out, http2.FramePing, http2.FlagPingAck, 0, len(f.payload())), f.payload()...)
}

// applySettings applies a SETTINGS frame from the peer.
func (l *frameWriter) applySettings(f frame) {
	if l.maxStreams == 0 {
		l.maxStreams = math.MaxInt32 // unlimited, unless the frame sets a limit
	}
	for data := f.payload(); len(data) >= settingSize; data = data[settingSize:] {
		switch value := binary.BigEndian.Uint32(data[2:]); http2.SettingID(binary.BigEndian.Uint16(data)) {
		case http2.SettingMaxConcurrentStreams:
			l.maxStreams = int(value)
		case http2.SettingInitialWindowSize:
			l.initialStreamWindow = int(value)
		case http2.SettingHeaderTableSize:
			l.headerEncoder.resize(value)
		default: // the other settings don't affect sending
		}
	}
	l.changed.Broadcast()
}
