package service

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"

	"raftlab/bench/target"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// hugeSize matches what may announce a body so large that allocating it would slow the fuzzer down.
var hugeSize = regexp.MustCompile(`[[:xdigit:]]{7}`)

// Any call is either rejected, or yields requests that a standard parser accepts.
func FuzzCall(f *testing.F) {
	f.Add("PUT /kv/${key}?a=${value.base64}")
	f.Add("PUT /100%/${key}")
	f.Add(`POST /kv {"key": "${key}", "value": "${value}"}`)
	f.Add(`redis SET "a ${key}" ${value} EX 10`)
	f.Add(`S/M {"key": "${key}", "object": {"a": ["${value}"]}, "id": ${key.number}, "group": {"list": ["${key}"]}}`)
	schema, err := parse(wellKnownProto + "put: S/M")
	require.NoError(f, err)

	f.Fuzz(func(t *testing.T, text string) {
		s, err := New(&Description{Put: Text{Value: text}, Proto: schema.description.Proto}, Options{})
		if err != nil {
			return
		}
		c, err := s.newClient(t.Context(), target.Connection{Endpoints: []string{"127.0.0.1:1"}})
		if err != nil {
			return
		}
		defer c.Close() //nolint:errcheck // it always returns nil
		a := &arguments{key: []byte("key-1"), value: []byte("value")}

		switch put := c.put.(type) {
		case *grpcCall:
			method, err := s.describedMethod(strings.TrimPrefix(put.method, "/"))
			require.NoError(t, err)
			encoded := put.request.append(nil, a)
			require.Len(t, encoded, put.request.size(a))
			require.NoError(t, proto.Unmarshal(encoded, dynamicpb.NewMessage(method.Input())))
		case *httpCall:
			in := bufio.NewReader(bytes.NewReader(put.appendRequest(nil, c.nodes.session.Load().links[0], a)))
			request, err := http.ReadRequest(in)
			require.NoError(t, err)
			_, err = io.Copy(io.Discard, request.Body)
			require.NoError(t, err)
			require.Zero(t, in.Buffered(), "bytes after the request")
		case *respCall:
			command, err := readRESP(bufio.NewReader(bytes.NewReader(put.appendRequest(nil, a))), 0)
			require.NoError(t, err)
			require.Len(t, command.items, len(put.words))
		}
	})
}

// If this package and net/http both accept a response, they agree on its status and its body.
func FuzzHTTPResponse(f *testing.F) {
	f.Add("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nab")
	f.Add("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\na\r\n1\r\nb\r\n0\r\n\r\n")
	f.Add("HTTP/1.0 200 OK\r\n\r\nuntil the end")
	f.Add("HTTP/1.1 204 No Content\r\n\r\n")
	f.Add("HTTP/1.1 307 Temporary Redirect\r\nLocation: /b\r\nContent-Length: 0\r\n\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		if hugeSize.MatchString(text) || text == "" {
			return
		}
		h := &httpCall{service: new(Service), purpose: purposeGet}
		c := &conn{in: bufio.NewReader(strings.NewReader(text))}
		code, body, err := h.readResponse(c)
		if err != nil {
			return
		}
		_, _ = h.decode(code, body) // an error is as good as a reply

		want, err := http.ReadResponse(bufio.NewReader(strings.NewReader(text)), nil)
		if err != nil {
			return
		}
		defer want.Body.Close() //nolint:errcheck // it reads from memory
		wantBody, err := io.ReadAll(want.Body)
		if err == nil && want.StatusCode >= http.StatusOK && want.Header.Get("Content-Encoding") == "" {
			require.Equal(t, want.StatusCode, code)
			require.Equal(t, string(wantBody), string(body))
		}
	})
}

// appendRESP encodes a reply that contains no error.
func appendRESP(b []byte, v respValue) []byte {
	switch {
	case v.data != nil:
		return append(append(append(b, "$"+strconv.Itoa(len(v.data))+"\r\n"...), v.data...), "\r\n"...)
	case v.items == nil:
		return append(b, "$-1\r\n"...)
	}
	b = append(b, "*"+strconv.Itoa(len(v.items))+"\r\n"...)
	for _, item := range v.items {
		b = appendRESP(b, item)
	}
	return b
}

// A reply that is accepted survives being encoded and read again.
func FuzzRESPReply(f *testing.F) {
	f.Add("+OK\r\n")
	f.Add("*3\r\n$1\r\na\r\n$-1\r\n*1\r\n:7\r\n")
	f.Add("-ERR unknown command\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		if hugeSize.MatchString(text) {
			return
		}
		value, err := readRESP(bufio.NewReader(strings.NewReader(text)), 0)
		if err != nil || value.err != nil {
			return
		}
		again, err := readRESP(bufio.NewReader(bytes.NewReader(appendRESP(nil, value))), 0)
		require.NoError(t, err)
		require.Equal(t, value.plain(), again.plain())
	})
}

// A path finds the same value in an encoded message as protobuf does.
func FuzzFieldPath(f *testing.F) {
	f.Add([]byte("\x0a\x01a"))
	response := (*kvv1.GetResponse)(nil).ProtoReflect().Descriptor()
	path, err := valuePath(response, "")
	require.NoError(f, err)
	f.Fuzz(func(t *testing.T, encoded []byte) {
		path.value(encoded)
		path.count(encoded)
		var message kvv1.GetResponse
		if (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(encoded, &message) != nil {
			return
		}
		// A server encodes each field once, whereas protobuf would take the last of several occurrences.
		canonical, err := proto.Marshal(&message)
		require.NoError(t, err)
		value, _ := path.value(canonical)
		require.Equal(t, string(message.GetValue()), string(value))
	})
}

// An endpoint that is accepted has an address that is an endpoint too.
func FuzzEndpoint(f *testing.F) {
	f.Add("redis://[::1]:6379/2")
	f.Add("unix:///run/s.sock")
	s := &Service{protocol: protocolRESP}
	f.Fuzz(func(t *testing.T, text string) {
		if e, _, err := s.parseEndpoint(text); err == nil {
			require.NoError(t, s.validateEndpoint(e.address))
		}
	})
}
