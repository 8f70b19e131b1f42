package dial

import (
	"net"
	"regexp"
	"strconv"
	"strings"
	"unicode"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/printable"
)

// FrozenNode is how [DescribeError] describes a failure to connect to a process that listens but does not run.
const FrozenNode = "the node's host accepted the connection, but the node did not respond"

// DescribeError returns the message of a gRPC error for display to a user, as one line without
// control characters. It omits a proxy's error page, strips the prefixes that grpc-go adds to
// connection errors, and replaces common TLS errors and the error of a dead connection with an
// explanation.
func DescribeError(err error) string {
	message := describeConnectionError(printable.OmitErrorPages(status.Convert(err).Message()))
	message = deadConnPattern.ReplaceAllString(message, "the peer at $1 stopped acknowledging packets")
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, message)
}

// deadConnPattern matches grpc-go's error for an established connection that was closed at this end, and
// captures the remote address. Only [Liveness] causes it, because grpc-go reports its own reason when it closes
// a connection. A wrapper of the socket could return a better error, but grpc-go pools the read buffer only of
// a bare *net.TCPConn.
var deadConnPattern = regexp.MustCompile(
	`error reading from server: (?:raw-)?read \w+ (?:\S+->)?(\S+): use of closed network connection`)

// describeConnectionError returns the cause of a connection error, and any other message as it is.
func describeConnectionError(message string) string {
	quoted, isConnectionError := strings.CutPrefix(message, "connection error: desc = ")
	cause, unquoteErr := strconv.Unquote(quoted)
	if !isConnectionError || unquoteErr != nil {
		return message
	}

	// grpc-go closes the connection itself when the time to establish it is up.
	if strings.HasPrefix(cause, "error reading server preface: ") && strings.HasSuffix(cause, net.ErrClosed.Error()) {
		return FrozenNode
	}
	for _, known := range tlsErrors {
		if strings.Contains(cause, known.substring) {
			return known.explanation
		}
	}
	cause = strings.TrimPrefix(cause, "transport: Error while dialing: ")
	return strings.TrimPrefix(cause, "transport: authentication handshake failed: ")
}

// tlsErrors explains errors from crypto/tls and grpc-go, which reach us only as text. The order
// matters: a server rejects a client's certificate after the client has finished its side of the
// handshake, so grpc-go wraps that alert in an error about the server's preface.
var tlsErrors = []struct{ substring, explanation string }{
	{
		substring:   "first record does not look like a TLS handshake",
		explanation: "the node does not use TLS",
	},
	{
		substring:   "tls: certificate required",
		explanation: "the node requires a client certificate",
	},
	{
		substring:   "remote error: tls: bad certificate",
		explanation: "the node rejected this client's certificate; see the node's log for the reason",
	},
	{
		substring:   "remote error: tls: unknown certificate authority",
		explanation: "the node does not trust the CA of this client's certificate",
	},
	{
		substring:   "error reading server preface: ",
		explanation: "the node closed the connection immediately; it may require TLS",
	},
}

// sizeRejectionPattern matches grpc-go's errors for a message that exceeds the receive limit. Their
// text is the only place where grpc-go reports the limit. There is one wording for the size on the
// wire, and one for the decompressed size in each of its two compression APIs.
var sizeRejectionPattern = regexp.MustCompile(
	`(?:grpc: )?(?:received message|(?:received )?message after decompression) larger than max (?:\(\d+ vs\. )?(\d+)\)?`)

// FindSizeRejection returns grpc-go's error for an oversized message if a text quotes one, and otherwise "".
func FindSizeRejection(text string) string { return sizeRejectionPattern.FindString(text) }

// ParseSizeRejection extracts the receive limit, in bytes, from the error for an oversized message.
// It returns false for any other error.
func ParseSizeRejection(err error) (limit int, ok bool) {
	match := sizeRejectionPattern.FindStringSubmatch(status.Convert(err).Message())
	if match == nil || status.Code(err) != codes.ResourceExhausted {
		return 0, false
	}
	limit, err = strconv.Atoi(match[1])
	return limit, err == nil
}
