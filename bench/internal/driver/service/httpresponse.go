package service

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/valyala/fasthttp"

	"raftlab/bench/target"
)

// headParser parses the head of an HTTP response with fasthttp, which allocates nothing, and without
// consuming it. The zero value is ready to use.
type headParser struct {
	header fasthttp.ResponseHeader
	head   bytes.Reader
	in     bufio.Reader
}

// parse sets p.header and returns the size of the head with which data starts, or 0 if there is none
// that fasthttp accepts.
func (p *headParser) parse(data []byte) (size int) {
	const end = "\r\n\r\n"
	i := bytes.Index(data, []byte(end))
	if i < 0 {
		return 0
	}
	p.head.Reset(data[:i+len(end)])
	p.in.Reset(&p.head)
	if p.header.Read(&p.in) != nil || p.in.Buffered() > 0 {
		return 0
	}
	return i + len(end)
}

// isSuccess reports whether a status is not an error for this call.
func (h *httpCall) isSuccess(code int) bool {
	return code >= http.StatusOK && code < http.StatusMultipleChoices ||
		code == http.StatusNotFound && h.purpose.missingIsOK
}

// readResponse returns the status and the decoded body of a successful response, and an error for any
// other. The caller owns the body.
//
// The usual response is a success of a known length, whose head has arrived in one piece. All others go to
// net/http, whose parser takes several times as long but tolerates more.
func (h *httpCall) readResponse(c *conn) (code int, body []byte, err error) {
	// A gRPC server sends binary frames, and then need not send the line break that a parser waits for.
	if first, _ := c.in.Peek(1); first[0] != 'H' {
		return 0, nil, target.Permanent(errNotHTTP)
	}
	buffered, _ := c.in.Peek(c.in.Buffered()) // it cannot fail
	headSize := c.head.parse(buffered)
	header := &c.head.header
	code, size := header.StatusCode(), header.ContentLength()
	if code == http.StatusNoContent || h.method == http.MethodHead {
		size = 0
	}
	if headSize == 0 || !h.isSuccess(code) || size < 0 || size > maxResponseSize || len(header.ContentEncoding()) > 0 {
		return h.readAnyResponse(c)
	}

	_, _ = c.in.Discard(headSize) // these bytes are buffered
	body = make([]byte, size)
	if _, err := io.ReadFull(c.in, body); err != nil {
		return 0, nil, err
	}
	c.reusable = !header.ConnectionClose()
	return code, body, nil
}

// readAnyResponse is like readResponse, but uses net/http.
func (h *httpCall) readAnyResponse(c *conn) (code int, body []byte, err error) {
	response := new(http.Response)
	for response.StatusCode < http.StatusOK { // skips informational responses
		//nolint:bodyclose // the pool owns the connection
		if response, err = http.ReadResponse(c.in, &http.Request{Method: h.method}); err != nil {
			return 0, nil, err
		}
	}
	if size := response.ContentLength; size >= 0 && size <= maxResponseSize && h.method != http.MethodHead {
		body = make([]byte, size)
		_, err = io.ReadFull(response.Body, body)
	} else if body, err = io.ReadAll(io.LimitReader(response.Body, maxResponseSize+1)); len(body) > maxResponseSize {
		err = errResponseTooLarge
	}
	if err != nil {
		return 0, nil, err
	}
	c.reusable = !response.Close

	code = response.StatusCode
	body, err = h.decodeContent(response.Header, body)
	switch {
	case !h.isSuccess(code):
		return 0, nil, newHTTPError(response, body)
	case code == http.StatusNotFound, h.purpose.want == wantNothing && h.failure == "":
		return code, body, nil // the status is all that matters
	default:
		return code, body, err
	}
}

// decodeContent undoes the codings in Content-Encoding. It ignores those that it does not know, because
// some servers name a character set there. The check of the calls fails if that was wrong.
func (h *httpCall) decodeContent(header http.Header, body []byte) (decoded []byte, err error) {
	codings := strings.Split(strings.Join(header.Values("Content-Encoding"), ","), ",")
	for _, coding := range slices.Backward(codings) {
		coding = strings.TrimPrefix(strings.ToLower(strings.TrimSpace(coding)), "x-")
		if decoders[coding] != nil && err == nil {
			body, err = h.service.decompress(coding, body)
		}
	}
	return body, err
}
