package kvservice

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
	"google.golang.org/grpc"

	"raftlab/internal/dial"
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

// serve serves s on a loopback port as a node does, and returns the address.
func serve(t *testing.T, s *Service) (address string) {
	t.Helper()
	server := grpc.NewServer(grpc.ForceServerCodecV2(kvcodec.New()), grpc.WaitForHandlers(true))
	server.RegisterService(metering.WithReservations(kvv1.KV_ServiceDesc, s.cfg.Store), s)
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
