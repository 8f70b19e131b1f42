package dial_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/dial"
	"raftlab/internal/printable"
	"raftlab/internal/simnet"
	"raftlab/internal/testutil"
)

// The errors come from grpc-go itself, so that this test notices if their wording changes.
func TestErrorPageIsOmitted(t *testing.T) {
	for code, text := range map[int]string{200: "OK", 413: "Request Entity Too Large", 502: "Bad Gateway"} {
		conn, err := dial.To(testutil.ErrorPageProxy(t, code))
		require.NoError(t, err)
		t.Cleanup(func() { _ = conn.Close() })
		err = conn.Invoke(t.Context(), "/service/Method", &emptypb.Empty{}, &emptypb.Empty{})
		require.ErrorContains(t, err, "<html>")

		want := fmt.Sprintf("unexpected HTTP status code received from server: %d (%s)", code, text)
		assert.Equal(t, want, dial.DescribeError(err))
		quoted := fmt.Sprintf("first: %[1]s\nsecond: %[1]s (end)", status.Convert(err).Message())
		assert.Equal(t, fmt.Sprintf("first: %[1]s\nsecond: %[1]s (end)", want), printable.OmitErrorPages(quoted))
	}
}

func TestErrorIsDescribedInOneLine(t *testing.T) {
	assert.Equal(t, "no upstream [0m für Knoten 2",
		dial.DescribeError(status.Error(codes.Unavailable, "no\nupstream\x1b[0m für Knoten 2")))
}

// The server never reads or writes, except for its preface in the first case.
func TestSilentPeerIsExplained(t *testing.T) {
	const emptySettingsFrame = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	for want, preface := range map[string]string{
		"the peer at server:1 stopped acknowledging packets":                    emptySettingsFrame,
		"the node's host accepted the connection, but the node did not respond": "",
	} {
		synctest.Test(t, func(t *testing.T) {
			network := simnet.New(1)
			listener := network.Listen("server:1")
			defer func() { _ = listener.Close() }()
			go func() {
				if accepted, err := listener.Accept(); err == nil && preface != "" {
					_, _ = accepted.Write([]byte(preface))
				}
			}()
			conn, err := dial.To("server:1", grpc.WithContextDialer(func(ctx context.Context, to string) (net.Conn, error) {
				socket, err := network.Dialer("client")(ctx, to)
				if err == nil && preface != "" {
					time.AfterFunc(dial.DeadConnTimeout, func() { _ = socket.Close() }) // as Liveness does
				}
				return socket, err
			}))
			require.NoError(t, err)
			defer func() { _ = conn.Close() }()
			err = conn.Invoke(t.Context(), "/service/Method", &emptypb.Empty{}, &emptypb.Empty{})
			assert.Equal(t, want, dial.DescribeError(err))
		})
	}
}
