package httpapi

import (
	"errors"
	"net/http"

	"connectrpc.com/connect"
	"google.golang.org/grpc/status"

	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// WriteError writes a gRPC status error, including its details, as a Connect error response. err
// must not be nil.
func WriteError(w http.ResponseWriter, r *http.Request, err error) {
	_ = connect.NewErrorWriter().Write(w, r, toConnectError(err)) // fails if the client has disconnected
}

func toConnectError(err error) *connect.Error {
	st := status.Convert(err)
	code := connect.Code(st.Code())
	if kvv1.OperationErrorOf(st).GetNotLeader() != nil {
		// FAILED_PRECONDITION maps to HTTP 400 like a bad request, but the client should retry.
		code = connect.CodeUnavailable
	}
	connectErr := connect.NewError(code, errors.New(st.Message()))
	for _, packed := range st.Proto().GetDetails() {
		if detail, err := connect.NewErrorDetail(packed); err == nil { // never fails for an Any
			connectErr.AddDetail(detail)
		}
	}
	return connectErr
}

// invalidf returns the gRPC status for a malformed request.
func invalidf(format string, args ...any) error {
	return rpcerror.Status(rpcerror.Invalidf(format, args...))
}
