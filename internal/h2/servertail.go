package h2

import (
	"slices"
	"syscall"

	"golang.org/x/net/http2"
	"golang.org/x/sys/unix"
)

// Bounds on the number of frames in one call to writeTail. Fewer are cheaper to copy.
const (
	minTailFrames = 4
	maxTailFrames = 32
)

// writeTail writes frames of the next blocked response straight from its tail, without copying them
// to the output buffer. It does so only if nothing else is waiting to be written, and only as far
// as the socket accepts them without blocking, so a slow client is still served from the output
// buffer. It always leaves the last frame, which ends the call, to fillOutput.
//
// It reports whether the socket accepted all frames. It requires c.mu, which it releases during the
// write, and the caller must have set c.writing.
func (c *serverConn) writeTail() bool {
	if len(c.blocked) == 0 || len(c.out)+len(c.finished)+len(c.fromGRPC) > 0 {
		return false
	}
	call := c.blocked[0]
	o := call.response // a copy, because the call may be released during the write
	frames := min(len(o.tail)-1, c.connWindow, c.initialStreamWindow+o.window) / maxFrameSize
	frames = min(frames, maxTailFrames)
	if frames < minTailFrames || len(o.head) > 0 {
		return false
	}
	socket := c.socket()
	if socket == nil {
		return false
	}

	c.connWindow -= frames * maxFrameSize // grpc-go must not use this part in the meantime
	c.mu.Unlock()
	started, unwritten := writeDataFrames(socket, o.id, o.tail[:frames*maxFrameSize])
	c.mu.Lock()
	c.connWindow += (frames - started) * maxFrameSize
	c.out = slices.Insert(c.out, 0, unwritten...)
	if started == 0 {
		return false
	}

	sent := started * maxFrameSize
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
	return started == frames && len(unwritten) == 0
}

// writeDataFrames writes data, whose size must be a multiple of maxFrameSize, as DATA frames of a
// stream, as far as the socket accepts them without blocking. It returns the number of frames that
// it has started, and a copy of the part of the last one that has yet to be written. It ignores
// errors, which the next blocking write reports.
func writeDataFrames(socket syscall.RawConn, id uint32, data []byte) (started int, unwritten []byte) {
	const frameSize = frameHeaderSize + maxFrameSize
	header := appendFrameHeader(nil, http2.FrameData, 0, id, maxFrameSize)
	parts := make([][]byte, 0, 2*maxTailFrames)
	for payload := range slices.Chunk(data, maxFrameSize) {
		parts = append(parts, header, payload)
	}
	written := 0
	_ = socket.Write(func(fd uintptr) bool {
		if n, err := unix.Writev(int(fd), parts); err == nil {
			written = n
		}
		return true
	})

	complete := written / frameSize
	if written%frameSize == 0 {
		return complete, nil
	}
	return complete + 1, slices.Concat(header, parts[2*complete+1])[written%frameSize:]
}
