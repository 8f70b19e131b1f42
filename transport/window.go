package transport

import (
	"encoding/binary"
	"net"
	"sync/atomic"

	"golang.org/x/net/http2"
)

const (
	// initialWindow is the flow-control window with which an HTTP/2 connection starts (RFC 9113,
	// section 6.9.2).
	initialWindow = 65535
	// http2HeaderSize is the size of the header of an HTTP/2 frame.
	http2HeaderSize = 9
	// windowIncrementSize is the size of the payload of a WINDOW_UPDATE frame.
	windowIncrementSize = 4
)

// windowConn counts the writes to a peer that reach its flow-control window or fill the write buffer,
// which grpc-go does not report. It reads only the headers of HTTP/2 frames, and supports one reader and
// one writer at a time.
//
// It follows the connection's window, and not those of the streams, which are equally large. grpc-go
// acknowledges the data of each in quarters of the window, so a stream may already be blocked when a
// quarter of the connection's window is left.
type windowConn struct {
	net.Conn

	counters    *Counters
	writeBuffer int          // in bytes
	available   atomic.Int64 // the bytes that the peer allows this node to send
	size        atomic.Int64 // the highest value of available so far
	incoming    http2Scanner
	outgoing    http2Scanner
}

func newWindowConn(conn net.Conn, counters *Counters, writeBuffer int) *windowConn {
	c := &windowConn{
		Conn:        conn,
		counters:    counters,
		writeBuffer: writeBuffer,
		outgoing:    http2Scanner{skip: len(http2.ClientPreface)},
	}
	c.available.Store(initialWindow)
	c.size.Store(initialWindow)
	return c
}

// Read implements net.Conn.
func (c *windowConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if _, granted := c.incoming.scan(p[:n]); granted > 0 {
		c.size.Store(max(c.size.Load(), c.available.Add(granted)))
	}
	return n, err
}

// Write implements net.Conn.
func (c *windowConn) Write(p []byte) (int, error) {
	if data, _ := c.outgoing.scan(p); data > 0 && c.available.Add(-data) <= c.size.Load()/4 {
		c.counters.WindowReached.Add(1)
	}
	if len(p) >= c.writeBuffer {
		c.counters.FullWriteBuffers.Add(1)
	}
	return c.Conn.Write(p)
}

// http2Scanner finds the frames in one direction of an HTTP/2 connection.
type http2Scanner struct {
	skip   int // the bytes before the next frame
	head   [http2HeaderSize + windowIncrementSize]byte
	filled int // the bytes of the current frame that are in head
}

// scan consumes the next bytes. It returns the total size of the DATA frames that begin in them, and
// the amount by which they raise the connection's window.
func (s *http2Scanner) scan(p []byte) (data, granted int64) {
	for len(p) > s.skip {
		p = p[s.skip:]
		s.skip = 0
		n := copy(s.head[s.filled:s.headSize()], p)
		p = p[n:]
		if s.filled += n; s.filled < s.headSize() {
			continue
		}

		length := int(binary.BigEndian.Uint32(s.head[:]) >> 8)
		isConnection := binary.BigEndian.Uint32(s.head[5:]) == 0
		if kind := s.kind(); kind == http2.FrameData {
			data += int64(length)
		} else if kind == http2.FrameWindowUpdate && isConnection {
			granted += int64(binary.BigEndian.Uint32(s.head[http2HeaderSize:]))
		}
		s.skip = max(0, http2HeaderSize+length-s.filled)
		s.filled = 0
	}
	s.skip -= len(p)
	return data, granted
}

func (s *http2Scanner) kind() http2.FrameType { return http2.FrameType(s.head[3]) }

// headSize returns how many bytes of the current frame are needed, as far as that is known.
func (s *http2Scanner) headSize() int {
	if s.filled >= http2HeaderSize && s.kind() == http2.FrameWindowUpdate {
		return len(s.head)
	}
	return http2HeaderSize
}
