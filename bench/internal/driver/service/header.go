package service

import (
	"cmp"
	"encoding/base64"
	"errors"
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
	"google.golang.org/grpc/metadata"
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

	// grpc-go takes these two as options of a connection, and ignores them in the metadata.
	host      string
	userAgent string
	grpc      metadata.MD
}

// encodeHeaders encodes headers. The header Host, which is :authority in gRPC, defaults to
// defaultHost.
func encodeHeaders(headers []header, defaultHost string) encodedHeaders {
	e := encodedHeaders{grpc: metadata.MD{}}
	var lines strings.Builder
	for _, h := range headers {
		if h.is("Host") {
			e.host = h.value
			continue
		}
		lines.WriteString(h.name + ": " + h.value + "\r\n")
		e.hasContentType = e.hasContentType || h.is("Content-Type")
		if h.is("User-Agent") {
			e.userAgent = h.value
		} else if !h.isReserved(protocolGRPC) { // otherwise only queries such as status.call use gRPC
			e.grpc.Append(h.name, h.metadataValue())
		}
	}
	e.host = cmp.Or(e.host, defaultHost)
	e.http = "Host: " + e.host + "\r\n" + lines.String()
	return e
}

// metadataValue returns the value to pass to grpc-go. The user writes a binary value in base64, and
// grpc-go encodes it again. As in grpcurl, one that is not base64 stands for its own bytes.
func (h header) metadataValue() string {
	if !strings.HasSuffix(strings.ToLower(h.name), "-bin") {
		return h.value
	}
	decoded, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(h.value, "="))
	if err != nil {
		return h.value
	}
	return string(decoded)
}
