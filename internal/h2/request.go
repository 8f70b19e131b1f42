package h2

import (
	"encoding/base64"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2/hpack"
)

// requestHeader holds the parsed request headers of a call.
type requestHeader struct {
	fields    []hpack.HeaderField // all fields, in order
	size      int                 // in bytes, as defined for SETTINGS_MAX_HEADER_LIST_SIZE
	method    string              // empty if the call must be delegated to grpc-go
	metadata  []hpack.HeaderField
	timeout   time.Duration // 0 if there is none
	format    *contentFormat
	userAgent string
}

// contentFormat is a content type that the inline server serves, with the matching response
// headers.
type contentFormat struct {
	contentType string
	headers     []hpack.HeaderField
}

func newContentFormat(contentType string) *contentFormat {
	return &contentFormat{contentType, []hpack.HeaderField{
		{Name: ":status", Value: "200"}, {Name: "content-type", Value: contentType},
	}}
}

var contentFormats = []*contentFormat{newContentFormat("application/grpc"), newContentFormat("application/grpc+proto")}

// pseudoHeaders lists the pseudo-header fields that an inline call must have, each exactly
// once and before all other fields.
var pseudoHeaders = [...]string{":method", ":scheme", ":path", ":authority"}

// parseRequest parses the request headers of a call. It sets the method only if grpc-go would
// certainly accept the call. All other calls are delegated to grpc-go, so that invalid ones are
// rejected exactly as they would be without the inline server.
func (c *serverConn) parseRequest(fields []hpack.HeaderField) *requestHeader {
	r := &requestHeader{fields: fields}
	valid := hasPseudoHeaders(fields)
	for i, f := range fields {
		r.size += int(f.Size())
		misplaced := i >= len(pseudoHeaders) && f.IsPseudo()
		valid = valid && !misplaced && r.add(f)
	}
	if !valid || r.format == nil || r.size > c.limits.MaxHeaderListSize || !slices.Contains(c.methods, r.method) {
		r.method = ""
	}
	return r
}

func hasPseudoHeaders(fields []hpack.HeaderField) bool {
	first := fields[:min(len(fields), len(pseudoHeaders))]
	for _, name := range pseudoHeaders {
		if !slices.ContainsFunc(first, func(f hpack.HeaderField) bool { return f.Name == name }) {
			return false
		}
	}
	return true
}

// add records a header field. It returns false if the field means that the call must be delegated
// to grpc-go.
func (r *requestHeader) add(f hpack.HeaderField) bool {
	switch f.Name {
	case ":path":
		r.method = f.Value
		return true
	case ":method":
		return f.Value == "POST"
	case "content-type":
		i := slices.IndexFunc(contentFormats, func(known *contentFormat) bool { return known.contentType == f.Value })
		if i >= 0 {
			r.format = contentFormats[i]
		}
		return i >= 0
	case "grpc-encoding":
		return f.Value == "identity"
	case "grpc-timeout":
		r.timeout = parseTimeout(f.Value)
		return r.timeout > 0
	case "connection", "host":
		return false
	case "user-agent":
		r.userAgent = f.Value
		return httpguts.ValidHeaderFieldValue(f.Value)
	case ":scheme", ":authority", "te", "grpc-accept-encoding":
		return httpguts.ValidHeaderFieldValue(f.Value)
	}
	r.metadata = append(r.metadata, f)
	return validMetadata(f)
}

func validMetadata(f hpack.HeaderField) bool {
	if !httpguts.ValidHeaderFieldName(f.Name) || f.Name != strings.ToLower(f.Name) {
		return false
	}
	if strings.HasSuffix(f.Name, "-bin") {
		encoding := base64.RawStdEncoding
		if len(f.Value)%4 == 0 {
			encoding = base64.StdEncoding
		}
		if _, err := encoding.DecodeString(f.Value); err != nil {
			return false
		}
	}
	return httpguts.ValidHeaderFieldValue(f.Value)
}

// The value of grpc-timeout is at most eight digits and a unit.
const (
	maxTimeoutDigits = 8
	maxTimeoutValue  = 99_999_999
	timeoutUnits     = "numSMH"
)

var timeoutSteps = [len(timeoutUnits)]time.Duration{
	time.Nanosecond, time.Microsecond, time.Millisecond, time.Second, time.Minute, time.Hour,
}

// parseTimeout parses the value of grpc-timeout. It returns 0 if the value is malformed.
func parseTimeout(value string) time.Duration {
	digits := len(value) - 1
	if digits < 1 || digits > maxTimeoutDigits {
		return 0
	}
	unit := strings.IndexByte(timeoutUnits, value[digits])
	n, err := strconv.ParseUint(value[:digits], 10, 31)
	if unit < 0 || err != nil {
		return 0
	}
	step := timeoutSteps[unit]
	return min(time.Duration(n), math.MaxInt64/step) * step
}

// formatTimeout returns the value of grpc-timeout for a duration, rounded up.
func formatTimeout(d time.Duration) string {
	if d <= 0 {
		return "0n"
	}
	unit := 0
	for d/timeoutSteps[unit] >= maxTimeoutValue {
		unit++
	}
	return strconv.FormatInt(int64((d-1)/timeoutSteps[unit]+1), 10) + timeoutUnits[unit:unit+1]
}

// withTimeout returns a copy of the header fields with grpc-timeout set to d.
func (r *requestHeader) withTimeout(d time.Duration) []hpack.HeaderField {
	fields := slices.Clone(r.fields)
	for i := range fields {
		if fields[i].Name == "grpc-timeout" {
			fields[i].Value = formatTimeout(d)
		}
	}
	return fields
}
