package h2

import "raftlab/internal/bufpool"

const (
	// bulkReadSize is the number of bytes to read at a time while a large message is arriving. It
	// saves system calls, and still fits into a core's cache.
	bulkReadSize = 256 << 10
	// minBulkBytes is how much of a read must have gone to grpc-go for the next to be a bulk read.
	minBulkBytes = 2 * maxFrameSize
)

// readMore appends at least one byte from the client to c.unread, unless it fails. It invalidates
// the frames of the previous read.
//
// A connection gives up its bulk buffer before it waits for data, so a client can't make the server
// keep one by falling silent. It does keep the buffer while backpressure stops it from reading.
func (c *serverConn) readMore() error {
	expectBulk := c.delegatedBytes >= minBulkBytes
	c.delegatedBytes = 0
	if expectBulk && c.tryBulkRead() {
		return nil
	}

	have := copy(c.buf, c.unread)
	c.unread = c.buf[:have]
	if c.bulkBuf != nil {
		bufpool.Shared.Put(c.bulkBuf)
		c.bulkBuf = nil
	}
	n, err := c.read(c.buf[have:])
	if err == nil {
		c.unread = c.buf[:have+n]
	}
	return err
}

// tryBulkRead reads what the socket already has into the bulk buffer, and reports whether there was
// anything. It does nothing with TLS, which returns one record of 16 KiB at a time.
func (c *serverConn) tryBulkRead() bool {
	socket := c.socket()
	if socket == nil {
		return false
	}
	if c.bulkBuf == nil {
		c.bulkBuf = bufpool.Shared.Get(bulkReadSize)
	}
	buf := *c.bulkBuf
	have := copy(buf, c.unread)
	n := c.readNonblocking(socket, buf[have:])
	c.unread = buf[:have+n]
	return n > 0
}
