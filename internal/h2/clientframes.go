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

// responseHeader is the outcome that a response's headers or trailers report.
type responseHeader struct {
	failed bool  // the HTTP status is an error, so no trailers will follow
	err    error // the call's error, if this block ends the stream

	encoding string // the value of grpc-encoding
}

// ping sends a keepalive PING if any call is in flight, and reports whether it did.
func (c *clientConn) ping() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.calls) == 0 {
		return false
	}
	c.out = append(appendFrameHeader(c.out, http2.FramePing, 0, 0, 8), "raftlab?"...)
	c.flushAsync()
	return true
}

// handleFrames handles the complete frames in data, notifies the callers whose calls have finished,
// and returns the remaining bytes.
func (c *clientConn) handleFrames(data []byte) (rest []byte, err error) {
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

// minPayloadSizes holds the minimum payload size of the frame types that have fixed fields.
var minPayloadSizes = [...]int{
	http2.FrameRSTStream:    4,
	http2.FramePing:         8,
	http2.FrameGoAway:       8,
	http2.FrameWindowUpdate: 4,
	http2.FrameContinuation: 0,
}

func (c *clientConn) handleFrame(f frame) error {
	if int(f.kind()) < len(minPayloadSizes) && len(f.payload()) < minPayloadSizes[f.kind()] {
		return fmt.Errorf("a %v frame is truncated", f.kind())
	}
	call := c.calls[f.streamID()]
	switch f.kind() {
	case http2.FrameData:
		return c.onData(call, f)
	case http2.FrameHeaders, http2.FrameContinuation:
		r, complete, err := c.responses.add(f)
		if complete && call != nil && r.encoding != "" {
			call.encoding = r.encoding
		}
		if complete && call != nil && (r.failed || c.responses.endStream) {
			if !c.responses.endStream {
				c.resetStream(call.id)
			}
			c.finish(call, r.err)
		}
		return err
	case http2.FrameRSTStream:
		if call != nil {
			code := http2.ErrCode(binary.BigEndian.Uint32(f.payload()))
			err := status.Errorf(cmp.Or(resetCodes[code], codes.Internal), "the server reset the stream: %v", code)
			if code == http2.ErrCodeRefusedStream {
				err = unprocessedError{err}
			}
			c.finish(call, err)
		}
	case http2.FrameSettings:
		if !f.has(http2.FlagSettingsAck) {
			c.applySettings(f)
			c.streamLimit.Store(int64(c.maxStreams))
			c.out = appendFrameHeader(c.out, http2.FrameSettings, http2.FlagSettingsAck, 0, 0)
		}
	case http2.FramePing:
		if !f.has(http2.FlagPingAck) {
			c.appendPingAck(f)
		}
	case http2.FrameWindowUpdate:
		if f.streamID() == 0 {
			c.connWindow += int(f.uint31())
		} else if call != nil {
			call.window += int(f.uint31())
		}
	case http2.FrameGoAway:
		c.finishFrom(f.uint31()+1, unavailablef("the server is closing the connection"))
	case http2.FramePushPromise:
		return errors.New("the server sent PUSH_PROMISE although server push is disabled")
	default: // HTTP/2 ignores unknown frames
	}
	return nil
}

func (c *clientConn) onData(call *clientCall, f frame) error {
	if c.unackedBytes += len(f.payload()); c.unackedBytes > maxWindowSize/2 {
		c.out = appendUint32Frame(c.out, http2.FrameWindowUpdate, 0, uint32(c.unackedBytes))
		c.unackedBytes = 0
	}
	data, err := f.unpadded()
	if err != nil || call == nil {
		return err
	}
	call.response = append(call.response, data...)
	if f.has(http2.FlagDataEndStream) {
		c.finish(call, status.Error(codes.Internal, "the response has no gRPC status"))
	}
	return nil
}

// resetCodes maps the error code of a RST_STREAM frame to a gRPC code. Other error codes map to
// Internal.
var resetCodes = map[http2.ErrCode]codes.Code{
	http2.ErrCodeRefusedStream:   codes.Unavailable,
	http2.ErrCodeCancel:          codes.Canceled,
	http2.ErrCodeEnhanceYourCalm: codes.ResourceExhausted,
}

func parseResponseHeader(fields []hpack.HeaderField) (r responseHeader) {
	var st spb.Status
	var httpStatus, retryAfter string
	hasStatus := false
	for _, f := range fields {
		switch f.Name {
		case ":status":
			httpStatus = f.Value
			r.failed = httpStatus != "200" && !strings.HasPrefix(httpStatus, "1")
		case "grpc-encoding":
			r.encoding = f.Value
		case "retry-after":
			retryAfter = f.Value
		case "grpc-status":
			code, err := strconv.ParseUint(f.Value, 10, 31)
			if err != nil {
				code = uint64(codes.Unknown)
			}
			st.Code = int32(code)
			hasStatus = true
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
	if r.err = status.ErrorProto(&st); !hasStatus {
		r.err = &HTTPError{Status: httpStatus, RetryAfter: retryAfter}
	}
	return r
}

// HTTPError is the error for a response without a gRPC status, which typically comes from a proxy.
type HTTPError struct {
	// Status is the HTTP status, such as "429". It is empty if the response ended with trailers.
	Status string
	// RetryAfter is the value of the header Retry-After, or empty.
	RetryAfter string
}

// GRPCStatus returns the status that stands for the response.
func (e *HTTPError) GRPCStatus() *status.Status {
	code := codes.Unknown
	if e.Status >= "429" { // typically a proxy without a healthy backend
		code = codes.Unavailable
	}
	return status.Newf(code, "the response has HTTP status %q and no gRPC status", e.Status)
}

// Error returns the message of e.GRPCStatus.
func (e *HTTPError) Error() string { return e.GRPCStatus().String() }
