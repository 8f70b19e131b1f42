package h2

import (
	"encoding/base64"
	"encoding/binary"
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
	if len(c.fromServer) > 0 {
		p = append(c.fromServer, p...)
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

// relay moves grpc-go's frames to out. Data waits until the client takes it, since answers of the service
// have used window, too. Later frames wait behind it.
func (c *serverConn) relay(frames []byte) {
	waiting := c.fromServer[:0] // frames may begin there, too
	for f, rest, _ := cut(frames); f != nil; f, rest, _ = cut(frames) {
		frames = rest
		if f.id() == 0 || len(waiting) == 0 && (f.kind() != http2.FrameData || len(f.data()) <= c.window) {
			c.relayFrame(f)
			continue
		}
		if n := c.window; len(waiting) == 0 && n > 0 { // the client may wait until the window is used
			c.out = append(appendPrefix(c.out, http2.FrameData, 0, f.id(), n), f.data()[:n]...)
			f = append(appendPrefix(nil, http2.FrameData, http2.Flags(f[4]), f.id(), len(f.data())-n), f.data()[n:]...)
			c.window = 0
		}
		waiting = append(waiting, f...)
	}
	c.fromServer = append(waiting, frames...)
}

func (c *serverConn) relayFrame(f frame) {
	switch f.kind() { //nolint:exhaustive // the others need no change
	case http2.FrameData:
		c.window -= len(f.data())
	case http2.FrameHeaders, http2.FrameContinuation:
		fields, whole, err := c.responses.add(f)
		if whole {
			c.out = appendHeaders(c.out, f.id(), c.responses.last, c.fields.encode("", fields))
		} else if err != nil { // which grpc-go doesn't send
			c.fail(err)
		}
		return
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

// answerAll adds the answers to finished calls.
func (c *serverConn) answerAll() {
	blocked := c.blocked
	c.blocked = c.blocked[:0]
	for _, x := range blocked {
		c.reply(x)
	}
	for _, x := range c.done {
		c.underway -= x.cost()
		if !x.ended {
			var err error
			x.memory, x.answer.tail, err = c.service.Answer(x, append(x.memory[:0], make([]byte, messagePrefix)...))
			if err != nil {
				c.refuse(x, err)
			} else {
				x.answer.head, x.Request = x.memory, nil // the client may take its time
				binary.BigEndian.PutUint32(x.memory[1:], uint32(x.answer.unsent()-messagePrefix))
				c.out = appendHeaders(c.out, x.answer.id, false, c.fields.encode("first", first))
			}
		}
		c.reply(x)
	}
	clear(c.done)
	c.done = c.done[:0]
}

// The header fields of an answer, before and after its message.
var (
	first = []hpack.HeaderField{{Name: ":status", Value: "200"}, {Name: "content-type", Value: "application/grpc"}}
	last  = []hpack.HeaderField{{Name: "grpc-status", Value: "0"}}
)

// reply sends as much of an answer as the client takes. The rest waits in blocked.
func (c *serverConn) reply(x *Call) {
	if !x.ended {
		if n := c.send(&x.answer, 0); n > 0 {
			c.unpaid, c.pings = c.unpaid+n, pingsMax
		}
		if x.answer.unsent() > 0 {
			c.blocked = append(c.blocked, x)
			return
		}
		c.out = appendHeaders(c.out, x.answer.id, true, c.fields.encode("last", last))
		c.forget(x)
	}
	x.release()
}

// forget forgets a call that gets no more frames.
func (c *serverConn) forget(x *Call) {
	x.ended = true
	delete(c.calls, x.answer.id)
}

// refuse answers with an error.
func (c *serverConn) refuse(x *Call, err error) {
	st := status.Convert(err).Proto()
	fields := append(slices.Clip(first),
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
