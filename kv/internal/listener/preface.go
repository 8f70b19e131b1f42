package listener

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"time"

	"golang.org/x/net/http2"
)

// Protocol is what the clients of a port speak first.
type Protocol int

// The supported protocols.
const (
	GRPC       Protocol = iota // plaintext HTTP/2
	HTTP                       // plaintext HTTP/1
	HTTPOrGRPC                 // plaintext HTTP/1 or HTTP/2
	TLS                        // anything over TLS
)

// prefaceState classifies the first bytes of a connection.
type prefaceState int

const (
	// prefaceIncomplete means that the client hasn't sent its whole preface yet.
	prefaceIncomplete prefaceState = iota
	// prefaceComplete means that the server can accept or reject the connection without waiting for
	// the client.
	prefaceComplete
	// prefaceStartsHandshake means that the server will have to wait for the client again.
	prefaceStartsHandshake
)

// maxPrefaceSize bounds the buffer of a connection in the accept queue. A ClientHello with a
// post-quantum key share fills half of it. The server reads the rest of a longer preface itself, as
// part of the handshake.
const maxPrefaceSize = 4 << 10

const (
	tlsRecordHeaderSize    = 5
	tlsRecordTypeHandshake = 0x16
	http2FrameHeaderSize   = 9
)

// readPreface reads from conn until the client's preface is complete, for at most HandshakeTimeout.
func readPreface(conn net.Conn, protocol Protocol) (data []byte, state prefaceState, err error) {
	if err := conn.SetReadDeadline(time.Now().Add(HandshakeTimeout)); err != nil {
		return nil, state, err
	}
	for state == prefaceIncomplete {
		// Start small and double the buffer, so that an idle connection uses little memory.
		growth := min(max(len(data), 256), maxPrefaceSize-len(data))
		data = slices.Grow(data, growth)
		n, err := conn.Read(data[len(data):min(cap(data), maxPrefaceSize)])
		if err != nil {
			return nil, state, err
		}
		data = data[:len(data)+n]

		state = protocol.classify(data)
		if state == prefaceIncomplete && len(data) == maxPrefaceSize {
			state = prefaceStartsHandshake
		}
	}
	return data, state, conn.SetReadDeadline(time.Time{})
}

// classify returns the state of a preface that starts with data. It only looks for the end of the
// preface and leaves validation to the server.
func (p Protocol) classify(data []byte) prefaceState {
	// A TLS client on a plaintext port is passed on too, so that the server can report the mistake.
	looksLikeTLS := len(data) > 0 && data[0] == tlsRecordTypeHandshake
	if p == TLS || looksLikeTLS {
		if len(data) < tlsRecordHeaderSize || (looksLikeTLS && !hasCompleteTLSRecord(data)) {
			return prefaceIncomplete
		}
		return prefaceStartsHandshake
	}

	prefixLen := min(len(data), len(http2.ClientPreface))
	mayBeHTTP2 := string(data[:prefixLen]) == http2.ClientPreface[:prefixLen]
	var complete bool
	switch {
	case mayBeHTTP2 && p != HTTP:
		complete = hasCompleteHTTP2Frame(data[prefixLen:])
	case p == GRPC:
		complete = prefixLen == len(http2.ClientPreface) // enough for the server to reject it
	default:
		complete = bytes.Contains(data, []byte("\n\r\n")) || bytes.Contains(data, []byte("\n\n"))
	}
	if complete {
		return prefaceComplete
	}
	return prefaceIncomplete
}

// hasCompleteTLSRecord reports whether data, which holds at least a record header, starts with a
// complete TLS record.
func hasCompleteTLSRecord(data []byte) bool {
	payloadSize := int(binary.BigEndian.Uint16(data[3:]))
	return len(data) >= tlsRecordHeaderSize+payloadSize
}

// hasCompleteHTTP2Frame reports whether data starts with a complete HTTP/2 frame.
func hasCompleteHTTP2Frame(data []byte) bool {
	if len(data) < http2FrameHeaderSize {
		return false
	}
	payloadSize := int(binary.BigEndian.Uint32(data) >> 8)
	return len(data) >= http2FrameHeaderSize+payloadSize
}
