package h2

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// This file holds the sending side of serverConn. Except for Write, its methods require c.mu.

// Write implements net.Conn. It accepts grpc-go's frames, and applies backpressure by blocking
// while the output buffer is full.
func (c *serverConn) Write(p []byte) (n int, err error) {
	n = len(p)
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil && len(c.out)+len(c.fromGRPC) > c.maxOut {
		c.changed.Wait()
	}
	if c.err != nil {
		return 0, c.err
	}
	for len(c.partial) > 0 && len(p) > 0 && c.err == nil {
		missing := min(missingBytes(c.partial), len(p))
		c.partial = append(c.partial, p[:missing]...)
		c.relay(c.partial)
		p = p[missing:]
	}
	if len(p) > 0 && c.err == nil {
		c.relay(p)
	}
	if c.err != nil {
		return 0, c.err
	}
	if !c.writing { // write on this goroutine, which saves a context switch
		c.writing = true
		writes := 0
		c.flush(func() bool { writes++; return writes > 1 })
	}
	// Wait for the first write to finish. grpc-go may close the connection right after it, and a
	// client that mistakenly speaks TLS needs these bytes to report a useful error.
	for !c.sentPreface && c.writing {
		c.changed.Wait()
	}
	c.sentPreface = true
	return n, nil
}

// relay moves grpc-go's frames to the output buffer. A DATA frame is queued in fromGRPC instead if
// the inline server has used up the connection window or is competing for it. To preserve their
// order, later stream frames are queued behind it.
func (c *serverConn) relay(frames []byte) {
	for {
		f, rest, err := nextFrame(frames)
		if err != nil { // unreachable unless grpc-go exceeds the frame size
			c.fail(err)
		}
		if f == nil {
			break
		}
		frames = rest
		contended := f.kind() == http2.FrameData && (len(c.blocked) > 0 || len(f.payload()) > c.connWindow)
		if f.streamID() != 0 && (contended || len(c.fromGRPC) > 0) {
			c.fromGRPC = append(c.fromGRPC, f...)
		} else {
			c.relayFrame(f)
		}
	}
	c.partial = append(c.partial[:0], frames...)
}

// relayNext moves the first queued frame of grpc-go to the output buffer, or as much of it as the
// connection window allows. It reports whether it moved anything.
func (c *serverConn) relayNext() bool {
	f, rest, _ := nextFrame(c.fromGRPC)
	if f == nil {
		return false
	}
	if f.kind() != http2.FrameData || len(f.payload()) <= c.connWindow {
		c.relayFrame(f)
		c.fromGRPC = rest
		return true
	}
	n := c.connWindow // the client may not send a WINDOW_UPDATE until the window is used up
	if n <= 0 {
		return false
	}
	c.out = append(appendFrameHeader(c.out, http2.FrameData, 0, f.streamID(), n), f.payload()[:n]...)
	c.connWindow = 0
	c.fromGRPC = c.fromGRPC[n:]
	// Write a header for the rest of the frame over the bytes that were just sent.
	appendFrameHeader(c.fromGRPC[:0], http2.FrameData, http2.Flags(f[4]), f.streamID(), len(f.payload())-n)
	return true
}

func (c *serverConn) relayFrame(f frame) {
	switch f.kind() { //nolint:exhaustive // other frames pass through unchanged
	case http2.FrameData:
		c.connWindow -= len(f.payload())
	case http2.FrameHeaders, http2.FrameContinuation:
		fields, complete, err := c.responses.add(f)
		if complete && c.responses.endStream {
			delete(c.grpcStreams, f.streamID())
		}
		if complete {
			c.out = appendHeaders(c.out, f.streamID(), c.responses.endStream, c.headerEncoder.encode("", fields))
		} else if err != nil { // unreachable unless grpc-go sends invalid headers
			c.fail(err)
		}
		return
	case http2.FrameRSTStream:
		delete(c.grpcStreams, f.streamID())
	case http2.FrameSettings:
		// The client expects its settings to take effect when they are acknowledged.
		if f.has(http2.FlagSettingsAck) && len(c.unackedSettings) > 0 {
			defer c.applySettings(c.unackedSettings[0])
			c.unackedSettings = c.unackedSettings[1:]
		}
	case http2.FrameGoAway:
		// The final GOAWAY names the last stream that gets a response, which may be in the inline
		// server. The maximum stream ID marks the advance warning of a graceful shutdown.
		if f.uint31() != math.MaxInt32 {
			f = slices.Clone(f)
			f.setUint31(max(f.uint31(), c.lastBegunID))
			c.closing = true
		}
	}
	c.out = append(c.out, f...)
}

// fillOutput adds the responses of finished calls to the output buffer, and then queued frames for
// as long as there is room, alternating between grpc-go and the service.
func (c *serverConn) fillOutput() {
	for _, call := range c.finished {
		c.respond(call)
	}
	clear(c.finished)
	c.finished = c.finished[:0]
	for idle := 0; idle < 2 && len(c.out) <= c.maxOut; c.grpcNext = !c.grpcNext {
		if c.grpcNext && c.relayNext() || !c.grpcNext && c.sendNextResponseFrame() {
			idle = 0
		} else {
			idle++
		}
	}
}

// respond asks the service for the response to a finished call and starts sending it.
func (c *serverConn) respond(call *Call) {
	c.inFlightBytes -= call.cost()
	if call.closed {
		call.release()
		return
	}
	head, tail, err := c.service.Respond(call, append(call.buf[:0], make([]byte, messageHeaderSize)...))
	call.buf = head
	call.Request = nil // a slow client must not keep the request in memory
	switch {
	case err == nil:
	case errors.Is(err, ErrDeferred):
		c.inFlightBytes += call.cost()
		return
	default:
		c.respondWithError(call, err)
		call.release()
		return
	}
	call.response.head = head
	call.response.tail = tail
	binary.BigEndian.PutUint32(head[1:], uint32(call.response.unsent()-messageHeaderSize))
	format := call.header.format
	c.out = appendHeaders(c.out, call.response.id, false, c.headerEncoder.encode(format.contentType, format.headers))
	sent := 0
	if len(c.blocked)+len(c.fromGRPC) == 0 {
		sent = c.appendData(&call.response, 0)
	}
	if call.response.unsent() > 0 {
		c.blocked = append(c.blocked, call)
	}
	if sent > 0 {
		c.onResponseFrameSent(call, sent)
	}
}

// sendNextResponseFrame sends one frame of the next blocked response in round-robin order. It
// reports whether it sent anything.
func (c *serverConn) sendNextResponseFrame() bool {
	call, sent := appendNextData(&c.frameWriter, &c.blocked, 0)
	if sent > 0 {
		c.onResponseFrameSent(call, sent)
	}
	return sent > 0
}

// trailers are the trailers of a successful response.
var trailers = []hpack.HeaderField{{Name: "grpc-status", Value: "0"}}

// onResponseFrameSent records the flow-control window that a response frame has used. After the
// last frame it sends the trailers and closes the stream.
func (c *serverConn) onResponseFrameSent(call *Call, sent int) {
	c.sendWindowDebt += sent
	c.pingAllowance = pingsPerResponse
	if call.response.unsent() == 0 {
		c.out = appendHeaders(c.out, call.response.id, true, c.headerEncoder.encode("trailers", trailers))
		c.closeStream(call)
		call.release()
	} else if call.Observer != nil {
		call.Observer.Progress()
	}
}

// abort closes the stream of a call that was reset, and discards the rest of its response.
func (c *serverConn) abort(call *Call) {
	c.closeStream(call)
	if call.response.unsent() > 0 {
		c.blocked = slices.DeleteFunc(c.blocked, func(other *Call) bool { return other == call })
		call.release()
	}
}

// closeStream cancels a call's context and removes the call from the connection. No more frames are
// sent for it.
func (c *serverConn) closeStream(call *Call) {
	call.closed = true
	if call.cancel != nil {
		call.cancel()
	}
	delete(c.calls, call.response.id)
}

// respondWithError sends a trailers-only response with the gRPC status of err and closes the
// stream.
func (c *serverConn) respondWithError(call *Call, err error) {
	fields := slices.Concat(call.header.format.headers, statusFields(err, true))
	c.out = appendHeaders(c.out, call.response.id, true, c.headerEncoder.encode("", fields))
	c.closeStream(call)
	c.pingAllowance = pingsPerResponse
}

// statusFields returns the trailers for the gRPC status of err. If the status is unlikely to repeat,
// unique keeps it out of the HPACK dynamic table.
func statusFields(err error, unique bool) []hpack.HeaderField {
	st := status.Convert(err).Proto()
	fields := []hpack.HeaderField{
		{Name: "grpc-status", Value: strconv.Itoa(int(st.GetCode()))},
		{Name: "grpc-message", Value: encodeGRPCMessage(st.GetMessage()), Sensitive: unique},
	}
	if len(st.GetDetails()) > 0 {
		details, _ := proto.Marshal(st) // a status with details always marshals
		fields = append(fields, hpack.HeaderField{
			Name: "grpc-status-details-bin", Value: base64.RawStdEncoding.EncodeToString(details), Sensitive: unique,
		})
	}
	return fields
}

// encodeGRPCMessage percent-encodes a status message for the grpc-message header. It escapes only
// what the gRPC protocol requires, because some clients don't decode anything else.
func encodeGRPCMessage(message string) string {
	var b strings.Builder
	for _, char := range []byte(message) {
		if char < ' ' || char > '~' || char == '%' {
			fmt.Fprintf(&b, "%%%02X", char)
		} else {
			b.WriteByte(char)
		}
	}
	return b.String()
}
