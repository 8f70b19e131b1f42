package inflight

import (
	"encoding/binary"
	"math"

	"golang.org/x/net/http2"
)

// Sizes in bytes, from RFC 9113 and the gRPC over HTTP/2 protocol.
const (
	frameHeaderSize   = 9
	messagePrefixSize = 5
)

// framePart is as much of an HTTP/2 frame as one read or write has transferred.
type framePart struct {
	kind     http2.FrameType
	streamID uint32
	data     []byte // a part of the payload of a DATA frame, without padding
	// endsStream is set on the last part of a DATA or HEADERS frame with the END_STREAM flag.
	endsStream bool
}

// frameScanner follows the frames in one direction of a connection without buffering them. It
// validates nothing, because grpc-go closes a connection with a malformed frame.
type frameScanner struct {
	skip      int // bytes that precede the first frame
	header    [frameHeaderSize]byte
	have      int // bytes of header that have been seen
	remaining int // bytes of the payload that have not been seen
	padding   int // bytes of padding at the end of the payload, or -1 if its length comes next
}

// scan calls visit at least once for each frame whose header is complete, given the next bytes.
func (s *frameScanner) scan(p []byte, visit func(framePart)) {
	skipped := min(s.skip, len(p))
	s.skip -= skipped
	p = p[skipped:]
	for len(p) > 0 {
		if s.have < frameHeaderSize {
			n := copy(s.header[s.have:], p)
			s.have += n
			p = p[n:]
			if s.have < frameHeaderSize {
				return
			}
			s.remaining = int(binary.BigEndian.Uint32(s.header[:]) >> 8)
			s.padding = 0
			if s.kind() == http2.FrameData && s.has(http2.FlagDataPadded) {
				s.padding = -1
			}
		}
		n := min(s.remaining, len(p))
		visit(s.consume(p[:n]))
		p = p[n:]
	}
}

func (s *frameScanner) kind() http2.FrameType     { return http2.FrameType(s.header[3]) }
func (s *frameScanner) has(flag http2.Flags) bool { return http2.Flags(s.header[4]).Has(flag) }

// consume advances over a part of the current frame's payload.
func (s *frameScanner) consume(payload []byte) framePart {
	part := framePart{kind: s.kind(), streamID: binary.BigEndian.Uint32(s.header[5:]) & math.MaxInt32}
	if s.padding < 0 && len(payload) > 0 {
		s.padding = int(payload[0])
		s.remaining--
		payload = payload[1:]
	}
	if part.kind == http2.FrameData {
		part.data = payload[:max(0, min(len(payload), s.remaining-s.padding))]
	}
	if s.remaining -= len(payload); s.remaining == 0 {
		s.have = 0
		canEndStream := part.kind == http2.FrameData || part.kind == http2.FrameHeaders
		part.endsStream = canEndStream && s.has(http2.FlagDataEndStream)
	}
	return part
}

// messagePrefix is what precedes a gRPC message.
type messagePrefix struct {
	size       uint32
	compressed bool
}

// messageScanner follows the gRPC messages in one direction of a stream.
type messageScanner struct {
	prefix    [messagePrefixSize]byte
	have      int   // bytes of prefix that have been seen
	remaining int64 // bytes of the message that have not been seen
}

// scan calls begin for each message whose prefix is complete and end for each complete message,
// given the next bytes.
func (s *messageScanner) scan(data []byte, begin func(messagePrefix), end func()) {
	for len(data) > 0 {
		if s.have < messagePrefixSize {
			n := copy(s.prefix[s.have:], data)
			s.have += n
			data = data[n:]
			if s.have < messagePrefixSize {
				return
			}
			size := binary.BigEndian.Uint32(s.prefix[1:])
			s.remaining = int64(size)
			begin(messagePrefix{size: size, compressed: s.prefix[0] != 0})
		}
		n := min(s.remaining, int64(len(data)))
		data = data[n:]
		if s.remaining -= n; s.remaining == 0 {
			s.have = 0
			end()
		}
	}
}
