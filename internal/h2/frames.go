package h2

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"golang.org/x/net/http2"
)

// Sizes in bytes, from RFC 9113 and the gRPC over HTTP/2 protocol.
const (
	frameHeaderSize   = 9
	maxFrameSize      = 1 << 14 // maximum payload; neither side advertises more than this default
	messageHeaderSize = 5       // compression flag and length that precede a gRPC message
	settingSize       = 6       // one identifier and value in a SETTINGS frame
	initialWindowSize = 65535   // flow-control window before any SETTINGS or WINDOW_UPDATE
)

// frame is an encoded HTTP/2 frame, including its header.
type frame []byte

func (f frame) kind() http2.FrameType     { return http2.FrameType(f[3]) }
func (f frame) has(flag http2.Flags) bool { return http2.Flags(f[4]).Has(flag) }
func (f frame) streamID() uint32          { return binary.BigEndian.Uint32(f[5:]) & math.MaxInt32 }
func (f frame) payload() []byte           { return f[frameHeaderSize:] }

// uint31 returns the 31-bit integer at the start of the payload, which must have at least 4 bytes:
// the increment of a WINDOW_UPDATE or the last stream ID of a GOAWAY.
func (f frame) uint31() uint32 { return binary.BigEndian.Uint32(f[frameHeaderSize:]) & math.MaxInt32 }

func (f frame) setUint31(n uint32) { binary.BigEndian.PutUint32(f[frameHeaderSize:], n) }

// unpadded returns the payload of a DATA or HEADERS frame without its padding.
func (f frame) unpadded() ([]byte, error) {
	data := f.payload()
	if !f.has(http2.FlagDataPadded) {
		return data, nil
	}
	if len(data) == 0 || int(data[0]) >= len(data) {
		return nil, errors.New("frame padding exceeds the frame's length")
	}
	return data[1 : len(data)-int(data[0])], nil
}

// nextFrame splits the first frame off b. The frame is nil if b does not hold a complete one. It
// returns an error if the frame exceeds maxFrameSize.
func nextFrame(b []byte) (f frame, rest []byte, err error) {
	if len(b) < frameHeaderSize {
		return nil, b, nil
	}
	n := payloadSize(b)
	if n > maxFrameSize {
		return nil, b, fmt.Errorf("a frame of %d bytes exceeds the limit of %d", n, maxFrameSize)
	}
	if len(b) < frameHeaderSize+n {
		return nil, b, nil
	}
	return b[:frameHeaderSize+n], b[frameHeaderSize+n:], nil
}

// payloadSize returns the length that a frame header announces.
func payloadSize(header []byte) int { return int(header[0])<<16 | int(header[1])<<8 | int(header[2]) }

// missingBytes returns how many bytes the start of a frame lacks to complete its header or, if it
// has one, its payload.
func missingBytes(start []byte) int {
	if len(start) < frameHeaderSize {
		return frameHeaderSize - len(start)
	}
	return frameHeaderSize + payloadSize(start) - len(start)
}

// appendFrameHeader appends the header of a frame with n bytes of payload.
func appendFrameHeader(b []byte, kind http2.FrameType, flags http2.Flags, id uint32, n int) []byte {
	b = append(b, byte(n>>16), byte(n>>8), byte(n), byte(kind), byte(flags))
	return binary.BigEndian.AppendUint32(b, id)
}

func appendUint32Frame(b []byte, kind http2.FrameType, id, number uint32) []byte {
	return binary.BigEndian.AppendUint32(appendFrameHeader(b, kind, 0, id, 4), number)
}

func appendSetting(b []byte, id http2.SettingID, value uint32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint16(b, uint16(id)), value)
}

// appendHeaders appends a header block as a HEADERS frame, followed by CONTINUATION frames if it is
// large. If last is true, the block ends the stream.
func appendHeaders(b []byte, id uint32, last bool, block []byte) []byte {
	kind := http2.FrameHeaders
	flags := http2.Flags(0)
	if last {
		flags = http2.FlagHeadersEndStream
	}
	for ; len(block) > maxFrameSize; block = block[maxFrameSize:] {
		b = append(appendFrameHeader(b, kind, flags, id, maxFrameSize), block[:maxFrameSize]...)
		kind = http2.FrameContinuation
		flags = 0
	}
	return append(appendFrameHeader(b, kind, flags|http2.FlagHeadersEndHeaders, id, len(block)), block...)
}
