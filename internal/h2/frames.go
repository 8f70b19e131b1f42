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
	framePrefix   = 9       // bytes
	frameMax      = 1 << 14 // bytes after the prefix; neither side takes more
	messagePrefix = 5       // bytes of a gRPC message before its data
	windowFirst   = 65535   // bytes that each side takes at first
)

// frame is an HTTP/2 frame with its prefix.
type frame []byte

func (f frame) kind() http2.FrameType     { return http2.FrameType(f[3]) }
func (f frame) has(flag http2.Flags) bool { return http2.Flags(f[4]).Has(flag) }
func (f frame) id() uint32                { return binary.BigEndian.Uint32(f[5:]) & math.MaxInt32 }
func (f frame) data() []byte              { return f[framePrefix:] }

// number returns the first number in a frame of 4 bytes or more.
func (f frame) number() uint32 { return binary.BigEndian.Uint32(f[framePrefix:]) & math.MaxInt32 }

func (f frame) setNumber(n uint32) { binary.BigEndian.PutUint32(f[framePrefix:], n) }

// unpadded returns the data of a DATA or HEADERS frame.
func (f frame) unpadded() ([]byte, error) {
	data := f.data()
	if !f.has(http2.FlagDataPadded) {
		return data, nil
	}
	if len(data) == 0 || int(data[0]) >= len(data) {
		return nil, errors.New("a frame has more padding than bytes")
	}
	return data[1 : len(data)-int(data[0])], nil
}

// cut takes the first frame from b. It returns nil if that is incomplete.
func cut(b []byte) (f frame, rest []byte, err error) {
	if len(b) < framePrefix {
		return nil, b, nil
	}
	n := int(b[0])<<16 | int(b[1])<<8 | int(b[2])
	if n > frameMax {
		return nil, b, fmt.Errorf("a frame of %d bytes exceeds the limit of %d", n, frameMax)
	}
	if len(b) < framePrefix+n {
		return nil, b, nil
	}
	return b[:framePrefix+n], b[framePrefix+n:], nil
}

// appendPrefix appends the prefix of a frame with n bytes of data.
func appendPrefix(b []byte, kind http2.FrameType, flags http2.Flags, id uint32, n int) []byte {
	b = append(b, byte(n>>16), byte(n>>8), byte(n), byte(kind), byte(flags))
	return binary.BigEndian.AppendUint32(b, id)
}

func appendNumber(b []byte, kind http2.FrameType, id, number uint32) []byte {
	return binary.BigEndian.AppendUint32(appendPrefix(b, kind, 0, id, 4), number)
}

// appendHeaders appends a header block, in several frames if it is large.
func appendHeaders(b []byte, id uint32, last bool, block []byte) []byte {
	kind, flags := http2.FrameHeaders, http2.Flags(0)
	if last {
		flags = http2.FlagHeadersEndStream
	}
	for ; len(block) > frameMax; block = block[frameMax:] {
		b = append(appendPrefix(b, kind, flags, id, frameMax), block[:frameMax]...)
		kind, flags = http2.FrameContinuation, 0
	}
	return append(appendPrefix(b, kind, flags|http2.FlagHeadersEndHeaders, id, len(block)), block...)
}

// link is what both sides of a connection have to send. Its methods run with mu locked.
type link struct {
	to    net.Conn
	plain syscall.Conn // the same if it is not encrypted, or nil

	rawRead, rawWrite rawTransfer

	mu         sync.Mutex
	changed    sync.Cond // signals written bytes, more window, fewer calls and the end
	out, spare []byte    // frames to write
	outMax     int       // bytes in out that stop others from adding more
	fill       func()    // adds frames that have waited for room in out
	writing    bool      // a goroutine runs flush
	err        error     // why nothing more can be written
	window     int       // bytes that the other side takes
	callWindow int       // bytes that it takes of a new call
	limit      int       // calls that it takes at a time; 0 until its SETTINGS
	fields     *encoder
}

func (l *link) init(c net.Conn, outMax int, fill func()) {
	l.to, l.outMax, l.fill, l.fields = c, outMax, fill, newEncoder()
	l.window, l.callWindow, l.changed.L = windowFirst, windowFirst, &l.mu
	l.rawRead.run = func(fd uintptr) bool {
		l.rawRead.n = transfer(syscall.SYS_READ, fd, l.rawRead.buf)
		return l.rawRead.n >= 0
	}
	l.rawWrite.run = func(fd uintptr) bool {
		l.rawWrite.n = transfer(syscall.SYS_WRITE, fd, l.rawWrite.buf)
		return true
	}
}

// write makes another goroutine write the frames, unless one does.
func (l *link) write() {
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
func (l *link) flush(leave func() bool) {
	for l.fill(); len(l.out) > 0 && l.err == nil && !leave(); l.fill() {
		batch := l.out
		l.out, l.spare = l.spare[:0], nil
		l.mu.Unlock()
		_, err := l.to.Write(batch)
		l.mu.Lock()
		l.recycle(batch)
		if err != nil {
			l.fail(err)
		}
		l.changed.Broadcast()
	}
	l.writing = false
	if len(l.out) > 0 {
		l.write()
	}
	l.changed.Broadcast()
}

// flushWithoutBlocking is flush for a goroutine that must not wait for the other side. It writes what the kernel takes
// until it has to leave, and another goroutine writes the rest.
func (l *link) flushWithoutBlocking(socket syscall.RawConn, leave func() bool) {
	for full := false; len(l.out) > 0 && l.err == nil && !full && !leave(); {
		batch := l.out
		l.out = l.spare[:0]
		l.spare = nil
		l.mu.Unlock()
		n := l.writeSome(socket, batch)
		l.mu.Lock()
		if full = n < len(batch); full {
			l.out = slices.Insert(l.out, 0, batch[n:]...)
		}
		l.recycle(batch)
		l.fill()
	}
	l.writing = false
	if len(l.out) > 0 {
		l.write()
	}
}

// recycle keeps a written buffer for the next frames, unless it is unusually large.
func (l *link) recycle(batch []byte) {
	if cap(batch)/2 <= l.outMax {
		l.spare = batch
	}
}

// rawTransfer reads or writes a socket without allocating. One goroutine uses it at a time.
type rawTransfer struct {
	buf []byte
	n   int // see transfer
	run func(fd uintptr) (done bool)
}

// writeSome returns the number of bytes that a socket took without blocking. The next blocking write reports an error.
func (l *link) writeSome(socket syscall.RawConn, b []byte) int {
	w := &l.rawWrite
	w.buf = b
	w.n = 0
	_ = socket.Write(w.run)
	w.buf = nil
	return max(0, w.n)
}

// writeNow writes what the kernel takes of the frames, and leaves the rest to another goroutine. It never blocks.
func (l *link) writeNow() {
	if l.writing || l.err != nil {
		return
	}
	l.fill()
	if socket := l.socket(); socket != nil && len(l.out) > 0 {
		l.out = l.out[:copy(l.out, l.out[l.writeSome(socket, l.out):])]
	}
	if l.fill(); len(l.out) > 0 { // also frames that had no room before
		l.write()
	}
	l.changed.Broadcast()
}

// read is to.Read. It runs without mu.
func (l *link) read(b []byte) (n int, err error) {
	socket := l.socket()
	if socket == nil {
		return l.to.Read(b)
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
func (l *link) socket() syscall.RawConn {
	if l.plain != nil {
		if socket, err := l.plain.SyscallConn(); err == nil {
			return socket
		}
	}
	return nil
}

// transfer reads or writes as much as a socket allows without blocking, and returns -1 for nothing yet, 0 after its end.
// Before a usual system call of an idle process, Go's scheduler wakes a thread that watches over it. That takes longer
// than the call.
func transfer(call, fd uintptr, b []byte) int {
	n, _, err := syscall.RawSyscall(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b))) //nolint:gosec // needs b
	if err != 0 && err != syscall.EAGAIN {
		return 0
	}
	return int(n)
}

// fail ends the connection, so that Read fails.
func (l *link) fail(err error) {
	l.err = err
	_ = l.to.Close()
}

// outgoing is a message on its way to the other side.
type outgoing struct {
	id         uint32
	window     int    // bytes that the other side takes of the call, besides callWindow
	head, tail []byte // the unsent part
}

func (o *outgoing) unsent() int { return len(o.head) + len(o.tail) }

// send adds one frame of a message, as large as the other side takes, and returns the number of its bytes. The last
// frame has the flags.
func (l *link) send(o *outgoing, last http2.Flags) int {
	n := min(o.unsent(), frameMax, l.window, l.callWindow+o.window)
	if n <= 0 || len(l.out) > l.outMax {
		return 0
	}
	var flags http2.Flags
	if n == o.unsent() {
		flags = last
	}
	l.out = appendPrefix(l.out, http2.FrameData, flags, o.id, n)
	fromHead := min(n, len(o.head))
	l.out = append(append(l.out, o.head[:fromHead]...), o.tail[:n-fromHead]...)
	o.head = o.head[fromHead:]
	o.tail = o.tail[n-fromHead:]
	l.window -= n
	o.window -= n
	return n
}

// sendNext shares a connection by round robin. It adds one frame of the first call in the queue that has window, and
// returns that call and the number of bytes, or 0 if no call can send. The call moves to the end of the queue, or leaves
// it after its last frame.
func sendNext[T interface{ pending() *outgoing }](l *link, queue *[]T, last http2.Flags) (x T, sent int) {
	if l.window <= 0 || len(l.out) > l.outMax {
		return x, 0
	}
	for range len(*queue) {
		x = (*queue)[0]
		sent = l.send(x.pending(), last)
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

// pong answers a PING.
func (l *link) pong(f frame) {
	l.out = append(appendPrefix(l.out, http2.FramePing, http2.FlagPingAck, 0, len(f.data())), f.data()...)
}

// set applies SETTINGS of the other side.
func (l *link) set(f frame) {
	if l.limit == 0 {
		l.limit = math.MaxInt32 // unless it says otherwise
	}
	for data := f.data(); len(data) >= 6; data = data[6:] {
		switch value := binary.BigEndian.Uint32(data[2:]); http2.SettingID(binary.BigEndian.Uint16(data)) {
		case http2.SettingMaxConcurrentStreams:
			l.limit = int(value)
		case http2.SettingInitialWindowSize:
			l.callWindow = int(value)
		case http2.SettingHeaderTableSize:
			l.fields.resize(value)
		default: // for others
		}
	}
	l.changed.Broadcast()
}
