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
	rawPoll  rawIO // reads without waiting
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

	// writeDirect, if not nil, is called after each write of out, and may write frames that bypass
	// out. It reports whether it should be called again.
	writeDirect func() bool
	vector      *frameVector // belongs to the goroutine that is flushing; nil until it is needed

	connWindow          int // connection-level send window in bytes
	initialStreamWindow int // the peer's SETTINGS_INITIAL_WINDOW_SIZE
	maxStreams          int // the peer's SETTINGS_MAX_CONCURRENT_STREAMS; 0 until its first SETTINGS
	headerEncoder       *hpackEncoder
}

func (w *frameWriter) init(c net.Conn, maxOut int, fill func()) {
	w.netConn = c
	w.maxOut = maxOut
	w.fill = fill
	w.headerEncoder = newHPACKEncoder()
	w.connWindow = initialWindowSize
	w.initialStreamWindow = initialWindowSize
	w.changed.L = &w.mu
	w.rawRead.run = func(fd uintptr) bool {
		w.rawRead.n = rawSyscall(syscall.SYS_READ, fd, w.rawRead.buf)
		return w.rawRead.n >= 0
	}
	w.rawPoll.run = func(fd uintptr) bool {
		w.rawPoll.n = rawSyscall(syscall.SYS_READ, fd, w.rawPoll.buf)
		return true
	}
	w.rawWrite.run = func(fd uintptr) bool {
		w.rawWrite.n = rawSyscall(syscall.SYS_WRITE, fd, w.rawWrite.buf)
		return true
	}
}

// flushAsync starts a goroutine that flushes the output buffer, unless a flush is already running.
func (w *frameWriter) flushAsync() {
	if w.writing || w.err != nil {
		return
	}
	w.writing = true
	go func() {
		runtime.Gosched() // let runnable goroutines add their frames to this write
		w.mu.Lock()
		defer w.mu.Unlock()
		w.flush(func() bool { return false })
	}()
}

// flush writes until the output buffer is empty. If shouldStop returns true first, another
// goroutine takes over. The caller must have set w.writing. flush releases mu during each write.
func (w *frameWriter) flush(shouldStop func() bool) {
	for w.fill(); len(w.out) > 0 && w.err == nil && !shouldStop(); w.fill() {
		batch := w.out
		w.out = w.spare[:0]
		w.spare = nil
		w.mu.Unlock()
		_, err := w.netConn.Write(batch)
		w.mu.Lock()
		w.recycle(batch)
		if err != nil {
			w.fail(err)
		}
		w.changed.Broadcast()
		for again := w.writeDirect != nil; again && w.err == nil && !shouldStop(); {
			again = w.writeDirect()
		}
	}
	w.writing = false
	if len(w.out) > 0 {
		w.flushAsync()
	}
	w.changed.Broadcast()
}

// flushWithoutBlocking is like flush, for a goroutine that must not wait for the peer. It writes
// until the socket buffer is full or shouldStop returns true, and leaves the rest to another
// goroutine.
func (w *frameWriter) flushWithoutBlocking(socket syscall.RawConn, shouldStop func() bool) {
	for full := false; len(w.out) > 0 && w.err == nil && !full && !shouldStop(); {
		batch := w.out
		w.out = w.spare[:0]
		w.spare = nil
		w.mu.Unlock()
		n := w.writeNonblocking(socket, batch)
		w.mu.Lock()
		full = n < len(batch)
		if full {
			w.out = slices.Insert(w.out, 0, batch[n:]...)
		}
		w.recycle(batch)
		w.fill()
	}
	w.writing = false
	if len(w.out) > 0 {
		w.flushAsync()
	}
}

// recycle keeps a written buffer for the next frames, unless it is unusually large.
func (w *frameWriter) recycle(batch []byte) {
	if cap(batch)/2 <= w.maxOut {
		w.spare = batch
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
func (w *frameWriter) writeNonblocking(socket syscall.RawConn, b []byte) int {
	raw := &w.rawWrite
	raw.buf = b
	raw.n = 0
	_ = socket.Write(raw.run)
	raw.buf = nil
	return max(0, raw.n)
}

// tryFlush writes as much of the output buffer as the socket accepts, and leaves the rest to
// another goroutine. It never blocks.
func (w *frameWriter) tryFlush() {
	if w.writing || w.err != nil {
		return
	}
	w.fill()
	if socket := w.socket(); socket != nil && len(w.out) > 0 {
		written := w.writeNonblocking(socket, w.out)
		w.out = w.out[:copy(w.out, w.out[written:])]
	}
	w.fill() // the write may have made room for more frames
	if len(w.out) > 0 {
		w.flushAsync()
	}
	w.changed.Broadcast()
}

// read is equivalent to netConn.Read, but cheaper on an unencrypted socket. It does not require mu.
func (w *frameWriter) read(b []byte) (n int, err error) {
	socket := w.socket()
	if socket == nil {
		return w.netConn.Read(b)
	}
	r := &w.rawRead
	r.buf = b
	r.n = 0
	err = socket.Read(r.run)
	n = r.n
	if n == 0 && err == nil {
		err = io.EOF
	}
	return n, err
}

// readNonblocking reads what the socket has without blocking, and returns the number of bytes read.
// It ignores errors, which the next blocking read reports. It does not require mu.
func (w *frameWriter) readNonblocking(socket syscall.RawConn, b []byte) int {
	raw := &w.rawPoll
	raw.buf = b
	raw.n = 0
	_ = socket.Read(raw.run)
	raw.buf = nil
	return max(0, raw.n)
}

// socket returns the raw socket, or nil if the connection is encrypted, still in its handshake or
// on a simulated link. The last can change at any time, so the result must not be kept.
func (w *frameWriter) socket() syscall.RawConn {
	if w.rawConn != nil {
		if socket, err := w.rawConn.SyscallConn(); err == nil {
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
func (w *frameWriter) fail(err error) {
	w.err = err
	_ = w.netConn.Close()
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
func (w *frameWriter) appendData(o *outgoingMessage, last http2.Flags) int {
	n := min(o.unsent(), maxFrameSize, w.connWindow, w.initialStreamWindow+o.window)
	if n <= 0 || len(w.out) > w.maxOut {
		return 0
	}
	var flags http2.Flags
	if n == o.unsent() {
		flags = last
	}
	w.out = appendFrameHeader(w.out, http2.FrameData, flags, o.id, n)
	fromHead := min(n, len(o.head))
	w.out = append(append(w.out, o.head[:fromHead]...), o.tail[:n-fromHead]...)
	o.head = o.head[fromHead:]
	o.tail = o.tail[n-fromHead:]
	w.connWindow -= n
	o.window -= n
	return n
}

// appendNextData schedules streams round robin. It adds one DATA frame of the first call in the
// queue whose stream window is open, and returns that call and the payload size, which is 0 if no
// call can send. The call moves to the end of the queue, or leaves it after its last frame.
func appendNextData[T interface{ pending() *outgoingMessage }](
	w *frameWriter, queue *[]T, last http2.Flags,
) (call T, sent int) {
	if w.connWindow <= 0 || len(w.out) > w.maxOut {
		return call, 0
	}
	for range len(*queue) {
		call = (*queue)[0]
		sent = w.appendData(call.pending(), last)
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
func (w *frameWriter) appendPingAck(f frame) {
	w.out = append(appendFrameHeader(w.out, http2.FramePing, http2.FlagPingAck, 0, len(f.payload())), f.payload()...)
}

// applySettings applies a SETTINGS frame from the peer.
func (w *frameWriter) applySettings(f frame) {
	if w.maxStreams == 0 {
		w.maxStreams = math.MaxInt32 // unlimited, unless the frame sets a limit
	}
	for data := f.payload(); len(data) >= settingSize; data = data[settingSize:] {
		switch value := binary.BigEndian.Uint32(data[2:]); http2.SettingID(binary.BigEndian.Uint16(data)) {
		case http2.SettingMaxConcurrentStreams:
			w.maxStreams = int(value)
		case http2.SettingInitialWindowSize:
			w.initialStreamWindow = int(value)
		case http2.SettingHeaderTableSize:
			w.headerEncoder.resize(value)
		default: // the other settings don't affect sending
		}
	}
	w.changed.Broadcast()
}
