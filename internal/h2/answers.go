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
	for c.err == nil && len(c.out)+len(c.fromServer) > c.outMax {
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
	for !c.opened && c.writing { // grpc-go may close the connection now, and a client of TLS needs the answer
		c.changed.Wait()
	}
	c.opened = true
	return n, nil
}

// relay moves grpc-go's frames to out. Data waits if the service's responses have used the window or want a share of
// it. Later frames of streams wait behind it.
func (c *serverConn) relay(frames []byte) {
	for f, rest, _ := cut(frames); f != nil; f, rest, _ = cut(frames) {
		frames = rest
		contended := f.kind() == http2.FrameData && (len(c.blocked) > 0 || len(f.data()) > c.window)
		if f.id() != 0 && (contended || len(c.fromServer) > 0) {
			c.fromServer = append(c.fromServer, f...)
		} else {
			c.relayFrame(f)
		}
	}
	c.partial = append(c.partial[:0], frames...)
}

// relayNext moves the first of grpc-go's waiting frames to out, or as much of it as the window allows. It reports
// whether it moved anything.
func (c *serverConn) relayNext() bool {
	f, rest, _ := cut(c.fromServer)
	if f == nil {
		return false
	}
	if f.kind() != http2.FrameData || len(f.data()) <= c.window {
		c.relayFrame(f)
		c.fromServer = rest
		return true
	}
	n := c.window // the client may wait until all of the window is used
	if n <= 0 {
		return false
	}
	c.out = append(appendPrefix(c.out, http2.FrameData, 0, f.id(), n), f.data()[:n]...)
	c.window = 0
	c.fromServer = c.fromServer[n:]
	appendPrefix(c.fromServer[:0], http2.FrameData, http2.Flags(f[4]), f.id(), len(f.data())-n) // over sent bytes
	return true
}

func (c *serverConn) relayFrame(f frame) {
	switch f.kind() { //nolint:exhaustive // the others need no change
	case http2.FrameData:
		c.window -= len(f.data())
	case http2.FrameHeaders, http2.FrameContinuation:
		fields, whole, err := c.responses.add(f)
		if whole && c.responses.last {
			delete(c.grpcStreams, f.id())
		}
		if whole {
			c.out = appendHeaders(c.out, f.id(), c.responses.last, c.fields.encode("", fields))
		} else if err != nil { // which grpc-go doesn't send
			c.fail(err)
		}
		return
	case http2.FrameRSTStream:
		delete(c.grpcStreams, f.id())
	case http2.FrameSettings:
		if f.has(http2.FlagSettingsAck) && len(c.settings) > 0 { // the client expects their effect from here on
			defer c.set(c.settings[0])
			c.settings = c.settings[1:]
		}
	case http2.FrameGoAway: // names the last call that is answered, unless it is only a warning
		if f.number() != math.MaxInt32 {
			f = slices.Clone(f)
			f.setNumber(max(f.number(), c.begunID))
			c.closing = true
		}
	}
	c.out = append(c.out, f...)
}

// answerAll adds the responses to finished calls, and frames that have waited. grpc-go and the service alternate.
func (c *serverConn) answerAll() {
	for _, x := range c.done {
		c.answer(x)
	}
	clear(c.done)
	c.done = c.done[:0]
	for idle := 0; idle < 2 && len(c.out) <= c.outMax; c.grpcTurn = !c.grpcTurn {
		if c.grpcTurn && c.relayNext() || !c.grpcTurn && c.replyNext() {
			idle = 0
		} else {
			idle++
		}
	}
}

// answer gets the response to a finished call and begins to send it.
func (c *serverConn) answer(x *Call) {
	c.underway -= x.cost()
	if x.ended {
		x.release()
		return
	}
	head, tail, err := c.service.Answer(x, append(x.memory[:0], make([]byte, messagePrefix)...))
	x.memory = head
	x.Request = nil // the client may take its time
	switch {
	case err == nil:
	case errors.Is(err, ErrLater):
		c.underway += x.cost()
		return
	default:
		c.refuse(x, err)
		x.release()
		return
	}
	x.answer.head = head
	x.answer.tail = tail
	binary.BigEndian.PutUint32(head[1:], uint32(x.answer.unsent()-messagePrefix))
	format := x.header.format
	c.out = appendHeaders(c.out, x.answer.id, false, c.fields.encode(format.contentType, format.headers))
	sent := 0
	if len(c.blocked)+len(c.fromServer) == 0 {
		sent = c.send(&x.answer, 0)
	}
	if x.answer.unsent() > 0 {
		c.blocked = append(c.blocked, x)
	}
	if sent > 0 {
		c.replied(x, sent)
	}
}

// replyNext sends a frame of the response whose turn it is. It reports whether it sent anything.
func (c *serverConn) replyNext() bool {
	x, sent := sendNext(&c.link, &c.blocked, 0)
	if sent > 0 {
		c.replied(x, sent)
	}
	return sent > 0
}

// trailers end a successful response.
var trailers = []hpack.HeaderField{{Name: "grpc-status", Value: "0"}}

// replied accounts for the bytes of a frame that was sent, and ends the call after its last frame.
func (c *serverConn) replied(x *Call, sent int) {
	c.unpaid += sent
	c.pings = pingsMax
	if x.answer.unsent() == 0 {
		c.out = appendHeaders(c.out, x.answer.id, true, c.fields.encode("trailers", trailers))
		c.forget(x)
		x.release()
	} else if x.Observer != nil {
		x.Observer.Progress()
	}
}

// abort ends a call whose stream is reset, and drops the rest of its response.
func (c *serverConn) abort(x *Call) {
	c.forget(x)
	if x.answer.unsent() > 0 {
		c.blocked = slices.DeleteFunc(c.blocked, func(other *Call) bool { return other == x })
		x.release()
	}
}

// forget forgets a call that gets no more frames.
func (c *serverConn) forget(x *Call) {
	x.ended = true
	if x.cancel != nil {
		x.cancel()
	}
	delete(c.calls, x.answer.id)
}

// refuse answers with an error.
func (c *serverConn) refuse(x *Call, err error) {
	st := status.Convert(err).Proto()
	fields := append(slices.Clip(x.header.format.headers),
		hpack.HeaderField{Name: "grpc-status", Value: strconv.Itoa(int(st.GetCode()))},
		hpack.HeaderField{Name: "grpc-message", Value: escape(st.GetMessage()), Sensitive: true}) // not for the table
	if len(st.GetDetails()) > 0 {
		details, _ := proto.Marshal(st) // it was decoded, or can be encoded otherwise
		fields = append(fields, hpack.HeaderField{
			Name: "grpc-status-details-bin", Value: base64.RawStdEncoding.EncodeToString(details), Sensitive: true,
		})
	}
	c.out = appendHeaders(c.out, x.answer.id, true, c.fields.encode("", fields))
	c.forget(x)
	c.pings = pingsMax
}

// escape encodes a message for a header. Some clients decode no more than gRPC has to encode.
func escape(message string) string {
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
