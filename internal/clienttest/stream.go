package clienttest

import (
	"context"
	"errors"
	"io"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Stream implements KV. Each operation uses the script of its unary method. A delayed
// operation delays its message only.
func (n *Node) Stream(s grpc.BidiStreamingServer[kvv1.StreamRequest, kvv1.StreamResponse]) error {
	if step := n.next(Stream); step.Err != nil {
		return step.Err
	}
	var sending sync.Mutex
	send := func(resp *kvv1.StreamResponse) error {
		sending.Lock()
		defer sending.Unlock()
		return s.Send(resp)
	}
	answer := func(req *kvv1.StreamRequest) *kvv1.StreamResponse {
		resp := &kvv1.StreamResponse{}
		for _, op := range req.GetOperations() {
			resp.Results = append(resp.Results, n.operate(s.Context(), op))
		}
		return resp
	}
	var messages sync.WaitGroup
	defer messages.Wait()
	for {
		req, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err == nil && n.OnMessage != nil {
			err = n.OnMessage(req, answer, send)
		} else if err == nil {
			messages.Go(func() { _ = send(answer(req)) }) // if it fails, so does Recv
		}
		if err != nil {
			return err
		}
	}
}

var methods = map[kvv1.OperationKind]string{
	kvv1.OperationKind_OPERATION_KIND_PUT: Put, kvv1.OperationKind_OPERATION_KIND_GET: Get,
	kvv1.OperationKind_OPERATION_KIND_DELETE: Delete, kvv1.OperationKind_OPERATION_KIND_COMPARE_AND_SWAP: CompareAndSwap,
}

func (n *Node) operate(ctx context.Context, op *kvv1.Operation) *kvv1.Result {
	method := methods[op.GetKind()]
	resp, err := n.play(ctx, n.next(method), method, op, func(ctx context.Context, _ any) (any, error) {
		return n.Batch(ctx, &kvv1.BatchRequest{Operations: []*kvv1.Operation{op}, Session: op.GetSession()})
	})
	if err == nil {
		return resp.(*kvv1.BatchResponse).GetResults()[0]
	}
	st := status.Convert(err)
	e := &kvv1.OperationError{Code: uint32(st.Code()), Message: st.Message()}
	for _, d := range st.Details() {
		switch d := d.(type) {
		case *kvv1.Outcome:
			e.Applied = d.GetApplied()
		case *kvv1.NotLeader:
			e.NotLeader = d
		case *kvv1.SessionRejected:
			e.SessionRejected = d
		}
	}
	return &kvv1.Result{Id: op.GetId(), Kind: op.GetKind(), Error: e}
}
