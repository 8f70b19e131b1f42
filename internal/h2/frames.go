package h2

import (
	"encoding/binary"
	"errors"
	"fmt"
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

const (
	frameHeaderSize   = 9       // bytes
	maxFrameSize      = 1 << 14 // bytes after the prefix; neither side takes more
	messageHeaderSize = 5       // bytes of a gRPC message before its data
	initialWindowSize = 65535   // bytes that each side takes at first
)

// frame is an HTTP/2 frame with its prefix.
type frame []byte

func (f frame) kind() http2.FrameType     { return http2.FrameType(f[3]) }
func (f frame) has(flag http2.Flags) bool { return http2.Flags(f[4]).Has(flag) }
func (f frame) streamID() uint32          { return binary.BigEndian.Uint32(f[5:]) & math.MaxInt32 }
func (f frame) payload() []byte           { return f[frameHeaderSize:] }

// uint31 returns the first number in a frame of 4 bytes or more.
func (f frame) uint31() uint32 { return binary.BigEndian.Uint32(f[frameHeaderSize:]) & math.MaxInt32 }

func (f frame) setUint31(n uint32) { binary.BigEndian.PutUint32(f[frameHeaderSize:], n) }

// unpadded returns the data of a DATA or HEADERS frame.
func (f frame) unpadded() ([]byte, error) {
	data := f.payload()
	if !f.has(http2.FlagDataPadded) {
		return data, nil
	}
	if len(data) == 0 || int(data[0]) >= len(data) {
		return nil, errors.New("a frame has more padding than bytes")
	}
	return data[1 : len(data)-int(data[0])], nil
}

// nextFrame takes the first frame from b. It returns nil if that is incomplete.
func nextFrame(b []byte) (f frame, rest []byte, err error) {
	if len(b) < frameHeaderSize {
		return nil, b, nil
	}
	n := int(b[0])<<16 | int(b[1])<<8 | int(b[2])
	if n > maxFrameSize {
		return nil, b, fmt.Errorf("a frame of %d bytes exceeds the limit of %d", n, maxFrameSize)
	}
	if len(b) < frameHeaderSize+n {
		return nil, b, nil
	}
	return b[:frameHeaderSize+n], b[frameHeaderSize+n:], nil
}

// appendFrameHeader appends the prefix of a frame with n bytes of data.
func appendFrameHeader(b []byte, kind http2.FrameType, flags http2.Flags, id uint32, n int) []byte {
	b = append(b, byte(n>>16), byte(n>>8), byte(n), byte(kind), byte(flags))
	return binary.BigEndian.AppendUint32(b, id)
}

func appendUint32Frame(b []byte, kind http2.FrameType, id, number uint32) []byte {
	return binary.BigEndian.AppendUint32(appendFrameHeader(b, kind, 0, id, 4), number)
}

// appendHeaders appends a header block, in several frames if it is large.
func appendHeaders(b []byte, id uint32, last bool, block []byte) []byte {
	kind, flags := http2.FrameHeaders, http2.Flags(0)
	if last {
		flags = http2.FlagHeadersEndStream
	}
	for ; len(block) > maxFrameSize; block = block[maxFrameSize:] {
		b = append(appendFrameHeader(b, kind, flags, id, maxFrameSize), block[:maxFrameSize]...)
		kind, flags = http2.FrameContinuation, 0
	}
	return append(appendFrameHeader(b, kind, flags|http2.FlagHeadersEndHeaders, id, len(block)), block...)
}

// frameWriter is what both sides of a connection have to send. Its methods run with mu locked.
type frameWriter struct {
	netConn net.Conn
	rawConn syscall.Conn // the same if it is not encrypted, or nil

	rawRead, rawWrite rawIO

	mu                  sync.Mutex
	changed             sync.Cond // signals written bytes, more window, fewer calls and the end
	out, spare          []byte    // frames to write
	maxOut              int       // bytes in out that stop others from adding more
	fill                func()    // adds frames that have waited for room in out
	writing             bool      // a goroutine runs flush
	err                 error     // why nothing more can be written
	connWindow          int       // bytes that the other side takes
	initialStreamWindow int       // bytes that it takes of a new call
	maxStreams          int       // calls that it takes at a time; 0 until its SETTINGS
	headerEncoder       *hpackEncoder
}

func (l *frameWriter) init(c net.Conn, outMax int, fill func()) {
	l.netConn, l.maxOut, l.fill, l.headerEncoder = c, outMax, fill, newHPACKEncoder()
	l.connWindow, l.initialStreamWindow, l.changed.L = initialWindowSize, initialWindowSize, &l.mu
	l.rawRead.run = func(fd uintptr) bool {
		l.rawRead.n = rawSyscall(syscall.SYS_READ, fd, l.rawRead.buf)
		return l.rawRead.n >= 0
	}
	l.rawWrite.run = func(fd uintptr) bool {
		l.rawWrite.n = rawSyscall(syscall.SYS_WRITE, fd, l.rawWrite.buf)
		return true
	}
}

// flushAsync makes another goroutine write the frames, unless one does.
func (l *frameWriter) flushAsync() {
	if l.writing || l.err != nil {
		return
	}
	l.writing = true
	go func() {
		runtime.Gosched() // goroutines that can run now add their frames
		l.mu.Lock()
		defer l.mu.Unlock()
		l.flush(func() bool { return false })
	}()
}

// flush writes until no frames are left. If the caller has to leave before, another goroutine goes on. It sets
// writing before, and mu is unlocked during each write.
func (l *frameWriter) flush(shouldStop func() bool) {
	for l.fill(); len(l.out) > 0 && l.err == nil && !shouldStop(); l.fill() {
		batch := l.out
		l.out, l.spare = l.spare[:0], nil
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

// flushWithoutBlocking is flush for a goroutine that must not wait for the other side. It writes what the kernel takes
// until it has to leave, and another goroutine writes the rest.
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

// rawIO reads or writes a socket without allocating. One goroutine uses it at a time.
type rawIO struct {
	buf []byte
	n   int // see transfer
	run func(fd uintptr) (done bool)
}

// writeNonblocking returns the number of bytes that a socket took without blocking. The next blocking write reports an error.
func (l *frameWriter) writeNonblocking(socket syscall.RawConn, b []byte) int {
	w := &l.rawWrite
	w.buf = b
	w.n = 0
	_ = socket.Write(w.run)
	w.buf = nil
	return max(0, w.n)
}

// tryFlush writes what the kernel takes of the frames, and leaves the rest to another goroutine. It never blocks.
func (l *frameWriter) tryFlush() {
	if l.writing || l.err != nil {
		return
	}
	l.fill()
	if socket := l.socket(); socket != nil && len(l.out) > 0 {
		l.out = l.out[:copy(l.out, l.out[l.writeNonblocking(socket, l.out):])]
	}
	if l.fill(); len(l.out) > 0 { // also frames that had no room before
		l.flushAsync()
	}
	l.changed.Broadcast()
}

// read is to.Read. It runs without mu.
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

// socket returns nil if the connection is encrypted, or in its handshake.
func (l *frameWriter) socket() syscall.RawConn {
	if l.rawConn != nil {
		if socket, err := l.rawConn.SyscallConn(); err == nil {
			return socket
		}
	}
	return nil
}

// rawSyscall reads or writes as much as a socket allows without blocking, and returns -1 for nothing yet, 0 after its end.
// Before a usual system call of an idle process, Go's scheduler wakes a thread that watches over it. That takes longer
// than the call.
func rawSyscall(call, fd uintptr, b []byte) int {
	n, _, err := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b))) //nolint:gosec // needs b
	if err != 0 && err != syscall.EAGAIN {
		return 0
	}
	return int(n)
}

// fail ends the connection, so that Read fails.
func (l *frameWriter) fail(err error) {
	l.err = err
	_ = l.netConn.Close()
}

// outgoingMessage is a message on its way to the other side.
type outgoingMessage struct {
	id         uint32
	window     int    // bytes that the other side takes of the call, besides initialStreamWindow
	head, tail []byte // the unsent part
}

func (o *outgoingMessage) unsent() int { return len(o.head) + len(o.tail) }

// appendData adds one frame of a message, as large as the other side takes, and returns the number of its bytes. The last
// frame has the flags.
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

// appendNextData shares a connection by round robin. It adds one frame of the first call in the queue that has window, and
// returns that call and the number of bytes, or 0 if no call can send. The call moves to the end of the queue, or leaves
// it after its last frame.
func appendNextData[T interface{ pending() *outgoingMessage }](l *frameWriter, queue *[]T, last http2.Flags) (x T, sent int) {
	if l.connWindow <= 0 || len(l.out) > l.maxOut {
		return x, 0
	}
	for range len(*queue) {
		x = (*queue)[0]
		sent = l.appendData(x.pending(), last)
		if x.pending().unsent() == 0 {
			*queue = (*queue)[1:]
		} else if len(*queue) > 1 {
			*queue = append((*queue)[1:], x)
		}
		if sent > 0 {
			break
		}
	}
	return x, sent
}

// appendPingAck answers a PING.
func (l *frameWriter) appendPingAck(f frame) {
	l.out = append(appendFrameHeader(l.out, http2.FramePing, http2.FlagPingAck, 0, len(f.payload())), f.payload()...)
}

// applySettings applies SETTINGS of the other side.
func (l *frameWriter) applySettings(f frame) {
	if l.maxStreams == 0 {
		l.maxStreams = math.MaxInt32 // unless it says otherwise
	}
	for data := f.payload(); len(data) >= 6; data = data[6:] {
		switch value := binary.BigEndian.Uint32(data[2:]); http2.SettingID(binary.BigEndian.Uint16(data)) {
		case http2.SettingMaxConcurrentStreams:
			l.maxStreams = int(value)
		case http2.SettingInitialWindowSize:
			l.initialStreamWindow = int(value)
		case http2.SettingHeaderTableSize:
			l.headerEncoder.resize(value)
		default: // for others
		}
	}
	l.changed.Broadcast()
}
