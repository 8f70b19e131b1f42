package service

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
	"golang.org/x/net/http2/hpack"
)

// header is a header of HTTP, or an entry of gRPC's metadata.
type header struct{ name, value string }

func (h header) is(name string) bool { return strings.EqualFold(h.name, name) }

// splitHeader splits "Name: value". Its error does not quote the text, which may be a secret.
func splitHeader(text string) (header, error) {
	if strings.HasPrefix(text, ":authority") {
		return header{}, errors.New("cannot set :authority by that name: use 'Host: NAME'")
	}
	name, value, ok := strings.Cut(text, ":")
	h := header{name: name, value: strings.TrimSpace(value)}
	if !ok || !httpguts.ValidHeaderFieldName(h.name) || !httpguts.ValidHeaderFieldValue(h.value) {
		return header{}, errors.New("must be of the form 'Name: value', on one line")
	}
	return h, nil
}

// IsPublicHeader reports whether a header is known never to hold a secret.
func IsPublicHeader(name string) bool {
	public := []string{"Accept", "Accept-Encoding", "Content-Type", "grpc-accept-encoding", "Host", "User-Agent"}
	return slices.ContainsFunc(public, header{name: name}.is)
}

// reservedHeaders lists the headers that a protocol forbids, or whose value follows from how the
// client encodes a request.
var reservedHeaders = map[protocol][]string{
	protocolHTTP: {"Content-Length", "Transfer-Encoding"},
	protocolGRPC: {
		"Content-Length", "Transfer-Encoding", "Content-Type", "Connection", "Keep-Alive", "Proxy-Connection",
		"Upgrade", "TE", "grpc-timeout", "grpc-encoding",
	},
}

func (h header) isReserved(p protocol) bool { return slices.ContainsFunc(reservedHeaders[p], h.is) }

// encodedHeaders are the headers of all calls to one node, in the form of each protocol.
type encodedHeaders struct {
	http           string // complete lines
	hasContentType bool
	grpc           []hpack.HeaderField
}

// encodeHeaders encodes headers. The header Host, which is :authority in gRPC, defaults to
// defaultHost.
func encodeHeaders(headers []header, defaultHost string) encodedHeaders {
	var e encodedHeaders
	var host string
	var lines strings.Builder
	for _, h := range headers {
		if h.is("Host") {
			host = h.value
			continue
		}
		lines.WriteString(h.name + ": " + h.value + "\r\n")
		e.hasContentType = e.hasContentType || h.is("Content-Type")
		if !h.isReserved(protocolGRPC) { // otherwise only queries such as status.call use gRPC
			e.grpc = append(e.grpc, hpack.HeaderField{Name: strings.ToLower(h.name), Value: h.value})
		}
	}
	host = cmp.Or(host, defaultHost)
	e.http = "Host: " + host + "\r\n" + lines.String()
	e.grpc = append(e.grpc, hpack.HeaderField{Name: ":authority", Value: host})
	return e
}
