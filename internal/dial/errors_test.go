package dial_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"raftlab/internal/dial"
	"raftlab/internal/printable"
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
