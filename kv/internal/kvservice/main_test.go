package kvservice

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"raftlab/internal/dial"
	"raftlab/internal/h2"
	"raftlab/internal/testutil"
	"raftlab/kv/internal/kvcodec"
	"raftlab/kv/internal/metering"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	notApplied     = kvv1.Applied_APPLIED_NO
	outcomeUnknown = kvv1.Applied_APPLIED_UNKNOWN

	linearizable = kvv1.Consistency_CONSISTENCY_LINEARIZABLE
	stale        = kvv1.Consistency_CONSISTENCY_STALE
	lease        = kvv1.Consistency_CONSISTENCY_LEASE
)

const (
	opPut  = kvv1.OperationKind_OPERATION_KIND_PUT
	opGet  = kvv1.OperationKind_OPERATION_KIND_GET
	opDel  = kvv1.OperationKind_OPERATION_KIND_DELETE
	opSwap = kvv1.OperationKind_OPERATION_KIND_COMPARE_AND_SWAP
)

func op(id uint64, kind kvv1.OperationKind, key, value string) *kvv1.Operation {
	return &kvv1.Operation{Id: id, Kind: kind, Key: []byte(key), Value: []byte(value)}
}

// serve serves s on a loopback port as a node does, and returns the address. If inline is nil,
// grpc-go serves all calls.
func serve(t *testing.T, s *Service, inline h2.Service) (address string) {
	t.Helper()
	creds := insecure.NewCredentials()
	if inline != nil {
		limits := h2.Limits{MaxRecvMsgSize: 4 << 20, MaxHeaderListSize: 16 << 10, MaxConcurrentStreams: 1024}
		creds = h2.Credentials(creds, inline, limits)
	}
	server := grpc.NewServer(grpc.Creds(creds), grpc.ForceServerCodecV2(kvcodec.New()), grpc.WaitForHandlers(true))
	server.RegisterService(metering.WithReservations(kvv1.KV_ServiceDesc, s.store), s)
	l := testutil.Listen(t)
	go server.Serve(l) //nolint:errcheck // ends with Stop
	t.Cleanup(server.Stop)
	return l.Addr().String()
}

// dialPort returns a connection to address, which is closed when the test ends.
func dialPort(t *testing.T, address string) *grpc.ClientConn {
	t.Helper()
	conn, err := dial.To(address)
	require.NoError(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	return conn
}
