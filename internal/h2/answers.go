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

// The functions here, but for Write, run with mu locked.

// Write implements net.Conn.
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
	if len(c.partial) > 0 {
		c.partial = append(c.partial, p...)
		p = c.partial
	}
	c.relay(p)
	if !c.writing { // spares a change of goroutines
		c.writing = true
		writes := 0
		c.flush(func() bool { writes++; return writes > 1 })
	}
	for !c.sentPreface && c.writing { // grpc-go may close the connection now, and a client of TLS needs the answer
		c.changed.Wait()
	}
	c.sentPreface = true
	return n, nil
}

// relay moves grpc-go's frames to out. Data waits if the service's responses have used the window or want a share of
// it. Later frames of streams wait behind it.
func (c *serverConn) relay(frames []byte) {
	for f, rest, _ := nextFrame(frames); f != nil; f, rest, _ = nextFrame(frames) {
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

// relayNext moves the first of grpc-go's waiting frames to out, or as much of it as the window allows. It reports
// whether it moved anything.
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
	n := c.connWindow // the client may wait until all of the window is used
	if n <= 0 {
		return false
	}
	c.out = append(appendFrameHeader(c.out, http2.FrameData, 0, f.streamID(), n), f.payload()[:n]...)
	c.connWindow = 0
	c.fromGRPC = c.fromGRPC[n:]
	appendFrameHeader(c.fromGRPC[:0], http2.FrameData, http2.Flags(f[4]), f.streamID(), len(f.payload())-n) // over sent bytes
	return true
}

func (c *serverConn) relayFrame(f frame) {
	switch f.kind() { //nolint:exhaustive // the others need no change
	case http2.FrameData:
		c.connWindow -= len(f.payload())
	case http2.FrameHeaders, http2.FrameContinuation:
		fields, complete, err := c.responses.add(f)
		if complete && c.responses.endStream {
			delete(c.grpcStreams, f.streamID())
		}
		if complete {
			c.out = appendHeaders(c.out, f.streamID(), c.responses.endStream, c.headerEncoder.encode("", fields))
		} else if err != nil { // which grpc-go doesn't send
			c.fail(err)
		}
		return
	case http2.FrameRSTStream:
		delete(c.grpcStreams, f.streamID())
	case http2.FrameSettings:
		if f.has(http2.FlagSettingsAck) && len(c.unackedSettings) > 0 { // the client expects their effect from here on
			defer c.applySettings(c.unackedSettings[0])
			c.unackedSettings = c.unackedSettings[1:]
		}
	case http2.FrameGoAway: // names the last call that is answered, unless it is only a warning
		if f.uint31() != math.MaxInt32 {
			f = slices.Clone(f)
			f.setUint31(max(f.uint31(), c.lastBegunID))
			c.closing = true
		}
	}
	c.out = append(c.out, f...)
}

// fillOutput adds the responses to finished calls, and frames that have waited. grpc-go and the service alternate.
func (c *serverConn) fillOutput() {
	for _, x := range c.finished {
		c.respond(x)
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

// respond gets the response to a finished call and begins to send it.
func (c *serverConn) respond(x *Call) {
	c.inFlightBytes -= x.cost()
	if x.closed {
		x.release()
		return
	}
	head, tail, err := c.service.Respond(x, append(x.buf[:0], make([]byte, messageHeaderSize)...))
	x.buf = head
	x.Request = nil // the client may take its time
	switch {
	case err == nil:
	case errors.Is(err, ErrDeferred):
		c.inFlightBytes += x.cost()
		return
	default:
		c.respondWithError(x, err)
		x.release()
		return
	}
	x.response.head = head
	x.response.tail = tail
	binary.BigEndian.PutUint32(head[1:], uint32(x.response.unsent()-messageHeaderSize))
	format := x.header.format
	c.out = appendHeaders(c.out, x.response.id, false, c.headerEncoder.encode(format.contentType, format.headers))
	sent := 0
	if len(c.blocked)+len(c.fromGRPC) == 0 {
		sent = c.appendData(&x.response, 0)
	}
	if x.response.unsent() > 0 {
		c.blocked = append(c.blocked, x)
	}
	if sent > 0 {
		c.onResponseFrameSent(x, sent)
	}
}

// sendNextResponseFrame sends a frame of the response whose turn it is. It reports whether it sent anything.
func (c *serverConn) sendNextResponseFrame() bool {
	x, sent := appendNextData(&c.frameWriter, &c.blocked, 0)
	if sent > 0 {
		c.onResponseFrameSent(x, sent)
	}
	return sent > 0
}

// trailers end a successful response.
var trailers = []hpack.HeaderField{{Name: "grpc-status", Value: "0"}}

// onResponseFrameSent accounts for the bytes of a frame that was sent, and ends the call after its last frame.
func (c *serverConn) onResponseFrameSent(x *Call, sent int) {
	c.sendWindowDebt += sent
	c.pingAllowance = pingsPerResponse
	if x.response.unsent() == 0 {
		c.out = appendHeaders(c.out, x.response.id, true, c.headerEncoder.encode("trailers", trailers))
		c.closeStream(x)
		x.release()
	} else if x.Observer != nil {
		x.Observer.Progress()
	}
}

// abort ends a call whose stream is reset, and drops the rest of its response.
func (c *serverConn) abort(x *Call) {
	c.closeStream(x)
	if x.response.unsent() > 0 {
		c.blocked = slices.DeleteFunc(c.blocked, func(other *Call) bool { return other == x })
		x.release()
	}
}

// closeStream forgets a call that gets no more frames.
func (c *serverConn) closeStream(x *Call) {
	x.closed = true
	if x.cancel != nil {
		x.cancel()
	}
	delete(c.calls, x.response.id)
}

// respondWithError answers with an error.
func (c *serverConn) respondWithError(x *Call, err error) {
	st := status.Convert(err).Proto()
	fields := append(slices.Clip(x.header.format.headers),
		hpack.HeaderField{Name: "grpc-status", Value: strconv.Itoa(int(st.GetCode()))},
		hpack.HeaderField{Name: "grpc-message", Value: encodeGRPCMessage(st.GetMessage()), Sensitive: true}) // not for the table
	if len(st.GetDetails()) > 0 {
		details, _ := proto.Marshal(st) // it was decoded, or can be encoded otherwise
		fields = append(fields, hpack.HeaderField{
			Name: "grpc-status-details-bin", Value: base64.RawStdEncoding.EncodeToString(details), Sensitive: true,
		})
	}
	c.out = appendHeaders(c.out, x.response.id, true, c.headerEncoder.encode("", fields))
	c.closeStream(x)
	c.pingAllowance = pingsPerResponse
}

// encodeGRPCMessage encodes a message for a header. Some clients decode no more than gRPC has to encode.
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
