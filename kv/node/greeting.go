package node

import (
	"bytes"
	"encoding/binary"
	"net"
	"slices"
	"time"

	"golang.org/x/net/http2"
)

// portProtocol is what the clients of a port speak first.
type portProtocol int

const (
	speaksGRPC        portProtocol = iota // HTTP/2 in plain text
	speaksHTTP                            // HTTP/1 in plain text
	speaksHTTPAndGRPC                     // either of them
	speaksTLS
)

// greetingState says what the first bytes of a connection amount to. A greeting is what a client sends before it
// waits for the server: a TLS ClientHello, the HTTP/2 preface with its SETTINGS, or the header of an HTTP/1 request.
type greetingState int

const (
	greetingIncomplete greetingState = iota
	// greetingComplete means that the server can accept or reject the connection without waiting for the client.
	greetingComplete
	// greetingBeginsHandshake means that the server will have to wait for the client again.
	greetingBeginsHandshake
)

// maxGreeting bounds the buffer of a connection in the lobby. A ClientHello with a post-quantum key takes half of it.
// The server reads the rest of a longer greeting itself, as part of the handshake.
const maxGreeting = 4 << 10

// readGreeting reads until the client's greeting is complete, for at most handshakeTimeout.
func readGreeting(conn net.Conn, protocol portProtocol) (data []byte, state greetingState, err error) {
	if err := conn.SetReadDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return nil, state, err
	}
	for state == greetingIncomplete {
		data = slices.Grow(data, min(max(len(data), 256), maxGreeting-len(data)))
		n, err := conn.Read(data[len(data):min(cap(data), maxGreeting)])
		if err != nil {
			return nil, state, err
		}
		data = data[:len(data)+n]
		state = protocol.judge(data)
		if state == greetingIncomplete && len(data) == maxGreeting {
			state = greetingBeginsHandshake
		}
	}
	return data, state, conn.SetReadDeadline(time.Time{})
}

// judge returns the state of a greeting that begins with data. It validates nothing, which is the server's job.
func (p portProtocol) judge(data []byte) greetingState {
	const tlsHandshakeRecord, tlsRecordHeader = 0x16, 5
	isTLS := len(data) > 0 && data[0] == tlsHandshakeRecord
	if p == speaksTLS || isTLS { // on a plain port, the server tells a TLS client of its mistake
		if len(data) < tlsRecordHeader || isTLS && len(data) < tlsRecordHeader+int(binary.BigEndian.Uint16(data[3:])) {
			return greetingIncomplete
		}
		return greetingBeginsHandshake
	}
	prefix := min(len(data), len(http2.ClientPreface))
	mayBeHTTP2 := string(data[:prefix]) == http2.ClientPreface[:prefix]
	var complete bool
	switch {
	case mayBeHTTP2 && p != speaksHTTP:
		complete = hasWholeFrame(data[prefix:])
	case p == speaksGRPC:
		complete = prefix == len(http2.ClientPreface) // enough to see that it is something else
	default:
		complete = bytes.Contains(data, []byte("\n\r\n")) || bytes.Contains(data, []byte("\n\n"))
	}
	if complete {
		return greetingComplete
	}
	return greetingIncomplete
}

// hasWholeFrame reports whether data begins with a complete HTTP/2 frame.
func hasWholeFrame(data []byte) bool {
	const frameHeader = 9
	return len(data) >= frameHeader && len(data) >= frameHeader+int(binary.BigEndian.Uint32(data)>>8)
}
