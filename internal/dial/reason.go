package dial

import (
	"strconv"
	"strings"

	"google.golang.org/grpc/status"
)

// DescribeError returns the message of an error from gRPC without gRPC's wrapping of connection errors.
// For common TLS errors it returns an explanation instead.
func DescribeError(err error) string {
	message := status.Convert(err).Message()
	quoted, ok := strings.CutPrefix(message, "connection error: desc = ")
	why, bad := strconv.Unquote(quoted)
	if !ok || bad != nil {
		return message
	}
	for _, known := range tlsProblems {
		if strings.Contains(why, known.part) {
			return known.meaning
		}
	}
	why = strings.TrimPrefix(why, "transport: Error while dialing: ")
	return strings.TrimPrefix(why, "transport: authentication handshake failed: ")
}

// tlsProblems explains errors of gRPC and crypto/tls, identified by a part of their text. If a
// server refuses a client's certificate, the client has already finished its part of the handshake.
// gRPC then reports a bad preface.
var tlsProblems = []struct{ part, meaning string }{
	{"first record does not look like a TLS handshake", "the node has no TLS"},
	{"tls: certificate required", "the node wants a client certificate"},
	{"remote error: tls: bad certificate", "the node refuses this client's certificate; its log says why"},
	{"error reading server preface: ", "the node ended the connection at once: it may want TLS"},
}
