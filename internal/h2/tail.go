package h2

import (
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/net/http2"
)

// Bounds on the number of frames in one call to writeTailFrames. Fewer are cheaper to copy.
const (
	minTailFrames = 4
	maxTailFrames = 32
)

// writeTail writes frames of the next blocked response straight from its tail, if nothing else is
// waiting to be written. It implements frameWriter.writeDirect.
func (c *serverConn) writeTail() bool {
	if len(c.blocked) == 0 || len(c.out)+len(c.finished)+len(c.fromGRPC) > 0 {
		return false
	}
	call := c.blocked[0]
	o := call.response // a copy, because the call may be released during the write
	sent, accepted := c.writeTailFrames(o)
	if sent == 0 {
		return false
	}
	if c.calls[o.id] != call { // it was reset or has expired
		c.sendWindowDebt += sent
		return false
	}
	call.response.tail = o.tail[sent:]
	call.response.window -= sent
	if len(c.blocked) > 1 {
		c.blocked = append(c.blocked[1:], call)
	}
	c.onResponseFrameSent(call, sent)
	return accepted
}

// writeTail writes frames of the next queued request straight from its tail, if nothing else is
// waiting to be written. It implements frameWriter.writeDirect.
func (c *clientConn) writeTail() bool {
	if len(c.sending) == 0 || len(c.out) > 0 {
		return false
	}
	call := c.sending[0]
	c.writingTail = call
	sent, accepted := c.writeTailFrames(call.outgoingMessage)
	c.writingTail = nil
	c.changed.Broadcast()
	if sent == 0 || c.calls[call.id] != call { // it may have failed or been canceled
		return false
	}
	call.tail = call.tail[sent:]
	call.window -= sent
	if len(c.sending) > 1 {
		c.sending = append(c.sending[1:], call)
	}
	return accepted
}

// releaseTail waits until the connection no longer reads the tail of a call that has ended, which
// takes at most one nonblocking write.
func (c *clientConn) releaseTail(call *clientCall) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.writingTail == call {
		c.changed.Wait()
	}
	call.tail = nil
}

// writeTailFrames writes frames of a message straight from its tail, without copying them to the
// output buffer, which must be empty. It writes only as far as the socket accepts them without
// blocking, so a slow peer is still served from the output buffer. It always leaves the last frame,
// which ends the message, to appendData.
//
// It returns the number of bytes of the tail that it has sent, which the caller must deduct from the
// message and its window, and whether the socket accepted all frames. It releases w.mu during the
// write, and the caller must have set w.writing.
func (w *frameWriter) writeTailFrames(o outgoingMessage) (sent int, accepted bool) {
	frames := min(len(o.tail)-1, w.connWindow, w.initialStreamWindow+o.window) / maxFrameSize
	frames = min(frames, maxTailFrames)
	if frames < minTailFrames || len(o.head) > 0 {
		return 0, false
	}
	socket := w.socket()
	if socket == nil {
		return 0, false
	}
	if w.vector == nil {
		w.vector = new(frameVector)
	}

	w.connWindow -= frames * maxFrameSize // other streams must not use this part in the meantime
	w.mu.Unlock()
	written := w.vector.write(socket, o.id, o.tail[:frames*maxFrameSize])
	w.mu.Lock()

	const frameSize = frameHeaderSize + maxFrameSize
	sent = written / frameSize * maxFrameSize
	if part := written % frameSize; part > 0 { // the rest of this frame must precede any other
		w.out = prependUnwritten(w.out, w.vector.header[:], o.tail[sent:sent+maxFrameSize], part)
		sent += maxFrameSize
	}
	w.connWindow += frames*maxFrameSize - sent
	return sent, written == frames*frameSize
}

// prependUnwritten inserts a frame at the start of out, except for its first written bytes.
func prependUnwritten(out, header, payload []byte, written int) []byte {
	out = slices.Insert(out, 0, payload[max(0, written-len(header)):]...)
	return slices.Insert(out, 0, header[min(written, len(header)):]...)
}

// frameVector holds the arguments of writev for a series of full DATA frames. A connection reuses
// it, because garbage from each write would let the heap of a node that only serves gets grow to its
// limit. It is not safe for concurrent use.
type frameVector struct {
	header [frameHeaderSize]byte // the same for all frames
	parts  [2 * maxTailFrames]syscall.Iovec
}

// write writes data, whose size must be a multiple of maxFrameSize, as DATA frames of a stream, as
// far as the socket accepts them without blocking. It returns the number of bytes written, including
// the headers. It ignores errors, which the next blocking write reports.
func (v *frameVector) write(socket syscall.RawConn, id uint32, data []byte) (written int) {
	appendFrameHeader(v.header[:0], http2.FrameData, 0, id, maxFrameSize)
	parts := v.parts[:0]
	for payload := range slices.Chunk(data, maxFrameSize) {
		parts = append(parts,
			syscall.Iovec{Base: &v.header[0], Len: frameHeaderSize},
			syscall.Iovec{Base: &payload[0], Len: maxFrameSize})
	}
	defer clear(parts) // they must not keep data alive

	_ = socket.Write(func(fd uintptr) bool {
		address := unsafe.Pointer(&parts[0]) //nolint:gosec // unix.Writev would allocate a vector for each call
		if n, _, err := syscall.Syscall(syscall.SYS_WRITEV, fd, uintptr(address), uintptr(len(parts))); err == 0 {
			written = int(n)
		}
		return true
	})
	return written
}
