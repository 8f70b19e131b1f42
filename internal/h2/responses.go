package h2

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"
)

// responseHeader is what a header block says.
type responseHeader struct {
	failed bool  // by its HTTP status: no more comes
	err    error // of the call, if the block is the last
}

// ping asks whether the server is there, if a call waits for it.
func (c *Conn) ping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.calls) == 0 {
		return false
	}
	c.out = append(appendFrameHeader(c.out, http2.FramePing, 0, 0, 8), "raftlab?"...)
	c.flushAsync()
	return true
}

// handleFrames handles the whole frames in data, wakes the callers with answers, and returns the rest.
func (c *Conn) handleFrames(data []byte) (rest []byte, err error) {
	c.mu.Lock()
	defer c.unlockAndNotify()
	for {
		f, rest, err := nextFrame(data)
		if f == nil || err != nil {
			return rest, err
		}
		if err := c.handleFrame(f); err != nil {
			return nil, err
		}
		data = rest
	}
}

// minPayloadSizes are the least bytes of frames with fixed fields.
var minPayloadSizes = [...]int{http2.FrameRSTStream: 4, http2.FramePing: 8, http2.FrameGoAway: 8, http2.FrameWindowUpdate: 4, http2.FrameContinuation: 0}

func (c *Conn) handleFrame(f frame) error {
	if int(f.kind()) < len(minPayloadSizes) && len(f.payload()) < minPayloadSizes[f.kind()] {
		return fmt.Errorf("a %v frame is cut short", f.kind())
	}
	x := c.calls[f.streamID()]
	switch f.kind() {
	case http2.FrameData:
		return c.onData(x, f)
	case http2.FrameHeaders, http2.FrameContinuation:
		r, complete, err := c.responses.add(f)
		if complete && x != nil && (r.failed || c.responses.endStream) {
			if !c.responses.endStream {
				c.resetStream(x.id)
			}
			c.finish(x, r.err)
		}
		return err
	case http2.FrameRSTStream:
		if x != nil {
			code := http2.ErrCode(binary.BigEndian.Uint32(f.payload()))
			err := status.Errorf(cmp.Or(resetCodes[code], codes.Internal), "the server reset the stream: %v", code)
			if code == http2.ErrCodeRefusedStream {
				err = unprocessedError{err}
			}
			c.finish(x, err)
		}
	case http2.FrameSettings:
		if !f.has(http2.FlagSettingsAck) {
			c.applySettings(f)
			c.out = appendFrameHeader(c.out, http2.FrameSettings, http2.FlagSettingsAck, 0, 0)
		}
	case http2.FramePing:
		if !f.has(http2.FlagPingAck) {
			c.appendPingAck(f)
		}
	case http2.FrameWindowUpdate:
		if f.streamID() == 0 {
			c.connWindow += int(f.uint31())
		} else if x != nil {
			x.window += int(f.uint31())
		}
	case http2.FrameGoAway:
		c.finishFrom(f.uint31()+1, unavailablef("the server closes the connection"))
	case http2.FramePushPromise:
		return errors.New("the server pushes, which it was told not to")
	default: // HTTP/2 ignores unknown frames
	}
	return nil
}

func (c *Conn) onData(x *clientCall, f frame) error {
	if c.unackedBytes += len(f.payload()); c.unackedBytes > maxWindowSize/2 {
		c.out = appendUint32Frame(c.out, http2.FrameWindowUpdate, 0, uint32(c.unackedBytes))
		c.unackedBytes = 0
	}
	data, err := f.unpadded()
	if err != nil || x == nil {
		return err
	}
	x.response = append(x.response, data...)
	if f.has(http2.FlagDataEndStream) {
		c.finish(x, status.Error(codes.Internal, "the answer has no gRPC status"))
	}
	return nil
}

// resetCodes are gRPC's codes for streams that the server reset. All others are internal errors.
var resetCodes = map[http2.ErrCode]codes.Code{
	http2.ErrCodeRefusedStream: codes.Unavailable, http2.ErrCodeCancel: codes.Canceled,
	http2.ErrCodeEnhanceYourCalm: codes.ResourceExhausted,
}

func parseResponseHeader(fields []hpack.HeaderField) (r responseHeader) {
	var st spb.Status
	http, ended := "", false
	for _, f := range fields {
		switch f.Name {
		case ":status":
			http = f.Value
			r.failed = http != "200" && !strings.HasPrefix(http, "1")
		case "grpc-status":
			code, err := strconv.ParseUint(f.Value, 10, 31)
			if err != nil {
				code = uint64(codes.Unknown)
			}
			st.Code, ended = int32(code), true
		case "grpc-message":
			if text, err := url.PathUnescape(f.Value); err == nil {
				st.Message = text
			} else {
				st.Message = f.Value
			}
		case "grpc-status-details-bin":
			var full spb.Status
			encoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(f.Value, "="))
			if err == nil && proto.Unmarshal(encoded, &full) == nil {
				st.Details = full.GetDetails()
			}
		}
	}
	if r.err = status.ErrorProto(&st); !ended {
		code := codes.Unknown
		if http >= "429" { // mostly a proxy without a server
			code = codes.Unavailable
		}
		r.err = status.Errorf(code, "the answer has HTTP status %q and no gRPC status", http)
	}
	return r
}
