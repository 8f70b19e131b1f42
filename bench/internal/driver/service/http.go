package service

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"raftlab/bench/target"
)

// httpCall is an HTTP/1.1 request. It bypasses http.Transport, whose two goroutines per connection
// would take CPU time from the store, and which would follow redirects and retry puts unnoticed.
type httpCall struct {
	purpose     purpose
	method      string
	path        template
	body        template // nil if there is none
	contentType string
	service     *Service

	wanted  string // the path of the value, or of the items of a scan
	failure string // the path of error-at
	negated bool   // the field of error-at reports success
}

func (c *compiler) http(syntax callSyntax) (call, error) {
	h := &httpCall{purpose: c.purpose, method: syntax.method, service: c.service}
	path, err := c.scope.expand(syntax.path, escapeURL)
	if err != nil {
		return nil, err
	}
	h.path = c.template(path, true)
	sample := &arguments{key: []byte("key"), value: []byte("value"), end: []byte("end")}
	if _, err := url.ParseRequestURI(string(h.path.append(nil, sample))); err != nil {
		return nil, fmt.Errorf("the path is invalid, so escape its special characters: %w", errors.Unwrap(err))
	}

	body := syntax.body
	if slices.Contains(c.purpose.sources, sourceValue) && body == "" && !strings.Contains(path, "${value") {
		body = "${value}"
	}
	var escape func(string) string
	switch {
	case isJSON(body):
		h.contentType = "application/json"
		escape = escapeJSON
	case strings.Contains(body, "="): // as with curl --data
		h.contentType = "application/x-www-form-urlencoded"
		escape = escapeURL
	case body != "":
		h.contentType = "application/octet-stream"
	}
	if body != "" {
		if body, err = c.scope.expand(body, escape); err != nil {
			return nil, err
		}
		h.body = c.template(body, body != "${value}")
	}

	d := c.service.description
	if c.purpose.want == wantValue {
		h.wanted, _ = d.valuePath()
	} else {
		h.wanted = d.ItemsAt.Value
	}
	bodyIsValue := c.purpose.want == wantValue && h.wanted == ""
	if c.purpose.isOperation() && !bodyIsValue {
		h.failure, h.negated = d.errorPath()
	}
	return h, nil
}

func (h *httpCall) appendRequest(b []byte, to *link, a *arguments) []byte {
	b = append(append(b, h.method...), ' ')
	start := len(b)
	b = h.path.append(b, a)
	if bytes.IndexByte(b[start:], '+') >= 0 { // from base64; a query would turn it into a space
		b = append(b[:start], bytes.ReplaceAll(b[start:], []byte("+"), []byte("%2B"))...)
	}
	b = append(b, " HTTP/1.1\r\n"...)
	b = append(b, to.headers.http...)
	if h.contentType != "" && !to.headers.hasContentType {
		b = append(append(append(b, "Content-Type: "...), h.contentType...), "\r\n"...)
	}
	if h.body != nil || h.method == http.MethodPost || h.method == http.MethodPut {
		b = strconv.AppendInt(append(b, "Content-Length: "...), int64(h.body.size(a)), 10)
		b = append(b, "\r\n"...)
	}
	return h.body.append(append(b, "\r\n"...), a)
}

func (h *httpCall) send(ctx context.Context, to *link, a arguments) (r reply, err error) {
	err = to.http.do(ctx, func(c *conn) error {
		c.out = h.appendRequest(c.out[:0], to, &a)
		if err := c.roundTrip(); err != nil {
			return err
		}
		code, body, err := h.readResponse(c)
		if err == nil {
			r, err = h.decode(code, body)
		}
		return err
	})
	return r, err
}

// decode interprets a response that is not an error.
func (h *httpCall) decode(code int, body []byte) (reply, error) {
	if code == http.StatusNotFound {
		return reply{notFound: true}, nil
	}
	if err := h.checkBody(body); err != nil {
		return reply{}, err
	}

	switch {
	case h.purpose.want == wantCount:
		items := gjson.ParseBytes(body)
		if h.wanted != "" {
			items = items.Get(h.wanted)
		}
		var count int
		if items.IsArray() || items.IsObject() {
			for range items.ForEach {
				count++
			}
		}
		return reply{count: count}, nil
	case h.purpose.want == wantValue && h.wanted != "":
		value := gjson.GetBytes(body, h.wanted)
		if value.Type == gjson.Null {
			return reply{data: body}, nil // the check shows it to the user
		}
		return reply{data: []byte(value.String()), found: true}, nil
	default:
		return reply{data: body, found: true}, nil
	}
}

// checkBody returns an error if the body of a response with status 2xx says that the call was not
// carried out.
func (h *httpCall) checkBody(body []byte) error {
	if h.failure == "" {
		// This is how Consul declines a conditional put.
		if h.purpose.name == purposePut.name && string(bytes.TrimSpace(body)) == "false" {
			return reportedError(body)
		}
		return nil
	}

	field := gjson.GetBytes(body, h.failure)
	switch {
	case field.Exists() && isTruthy(field) != h.negated:
		return reportedError(body)
	case !field.Exists() && h.negated && !h.showsSuccess(body): // many encoders omit a field that is false
		return fmt.Errorf("the response lacks the field %q, which reports success: %s", h.failure, body)
	}
	return nil
}

// showsSuccess reports whether a body without the field of error-at has other evidence of success.
func (h *httpCall) showsSuccess(body []byte) bool {
	switch {
	case h.purpose.name == purposePut.name:
		return false
	case h.purpose.want == wantNothing:
		return len(bytes.TrimSpace(body)) == 0
	case h.wanted == "":
		return gjson.ParseBytes(body).IsArray()
	default:
		return gjson.GetBytes(body, h.wanted).Exists()
	}
}

// isTruthy reports whether a JSON value is neither null, false, 0 nor empty, even in quotes.
func isTruthy(value gjson.Result) bool {
	switch value.Type {
	case gjson.True:
		return true
	case gjson.Number:
		return value.Num != 0
	case gjson.String:
		return value.Str != "" && value.Str != "0" && !strings.EqualFold(value.Str, "false")
	case gjson.JSON:
		return strings.Trim(value.Raw, "[]{} \t\r\n") != ""
	default:
		return false
	}
}

// httpError is a response with a status other than 2xx.
type httpError struct {
	code       int
	message    string
	retryAfter string // the value of that header
}

func (e *httpError) Error() string { return e.message }

// isHTML reports whether body is a page, such as a proxy's, that adds nothing to the status. It goes by
// the content, because some frameworks label any text as HTML.
func isHTML(body []byte) bool { return strings.HasPrefix(http.DetectContentType(body), "text/html") }

func newHTTPError(response *http.Response, body []byte) error {
	err := &httpError{code: response.StatusCode, message: "HTTP " + response.Status}
	err.retryAfter = response.Header.Get("Retry-After")
	if location, _ := response.Location(); location != nil {
		err.message += fmt.Sprintf(" to %s%s, and redirects are not followed", location.Host, location.Path)
	} else if text := bytes.TrimSpace(body); len(text) > 0 && !isHTML(text) {
		err.message += ": " + string(text)
	}
	switch err.code {
	case http.StatusMovedPermanently, http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden,
		http.StatusNotFound, http.StatusMethodNotAllowed, http.StatusRequestEntityTooLarge,
		http.StatusRequestURITooLong, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity:
		return target.Permanent(err)
	default:
		return err
	}
}
