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

// ExecuteFunc performs the operations of a stream message and returns their results.
type ExecuteFunc = func(*kvv1.StreamRequest) *kvv1.StreamResponse

// SendFunc sends a response on a stream. It is safe for concurrent use.
type SendFunc = func(*kvv1.StreamResponse) error

// Stream implements the KV service's Stream RPC. Each operation follows the script of the
// corresponding unary method. Messages are handled concurrently, so a delayed operation delays only
// its own message.
func (n *Node) Stream(stream grpc.BidiStreamingServer[kvv1.StreamRequest, kvv1.StreamResponse]) error {
	if step := n.nextStep(Stream); step.Err != nil {
		return step.Err
	}

	var sendMu sync.Mutex
	send := func(resp *kvv1.StreamResponse) error {
		sendMu.Lock()
		defer sendMu.Unlock()
		return stream.Send(resp)
	}
	execute := func(req *kvv1.StreamRequest) *kvv1.StreamResponse {
		resp := &kvv1.StreamResponse{}
		for _, op := range req.GetOperations() {
			resp.Results = append(resp.Results, n.executeOperation(stream.Context(), op))
		}
		return resp
	}

	var handlers sync.WaitGroup
	defer handlers.Wait()
	for {
		req, err := stream.Recv()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		if n.OnMessage == nil {
			handlers.Go(func() { _ = send(execute(req)) }) // if sending fails, so does Recv
		} else if err := n.OnMessage(req, execute, send); err != nil {
			return err
		}
	}
}

var methodByKind = map[kvv1.OperationKind]string{
	kvv1.OperationKind_OPERATION_KIND_PUT:              Put,
	kvv1.OperationKind_OPERATION_KIND_GET:              Get,
	kvv1.OperationKind_OPERATION_KIND_DELETE:           Delete,
	kvv1.OperationKind_OPERATION_KIND_COMPARE_AND_SWAP: CompareAndSwap,
}

// executeOperation serves one operation of a stream, by passing it to the backend as a batch of
// one.
func (n *Node) executeOperation(ctx context.Context, op *kvv1.Operation) *kvv1.Result {
	resp, err := n.serve(ctx, methodByKind[op.GetKind()], op, func(ctx context.Context, _ any) (any, error) {
		return n.Batch(ctx, &kvv1.BatchRequest{Operations: []*kvv1.Operation{op}, Session: op.GetSession()})
	})
	if err == nil {
		return resp.(*kvv1.BatchResponse).GetResults()[0]
	}
	return &kvv1.Result{Id: op.GetId(), Kind: op.GetKind(), Error: kvv1.OperationErrorOf(status.Convert(err))}
}
