package node

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/metric"
	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// kvService implements raftlab.kv.v1.KV. Its methods run on gRPC's goroutines.
type kvService struct {
	kvv1.UnimplementedKVServer

	store           *kv.Store
	replica         consensus
	errors          errorTranslator
	pins            *pinnedViews
	budget          *responseBudget
	getLatency      *metric.Histogram
	maxPageKeys     int             // maximum number of keys per page of Scan
	maxResponseSize int             // max-request-size: bytes of a request, and of values in an answer to several operations
	ctx             context.Context // ends when open streams must end
	forwarder       *forwarder
	leaderWait      time.Duration // how long a write waits for a leader that it can be forwarded to
}

// unary answers a request for one operation by an R.
func unary[R any, P interface {
	*R
	proto.Message
}](ctx context.Context, s *kvService, method string, req proto.Message) (P, error) {
	resp := P(new(R))
	if err := s.serve(ctx, method, req, resp, (*kvService).operation); err != nil {
		return nil, s.errors.toStatus(err)
	}
	return resp, nil
}

// localMethod serves a request on this node and fills in the response.
type localMethod func(s *kvService, ctx context.Context, req, resp proto.Message) error

// serve serves a request on this node or, if only the leader can, forwards it.
func (s *kvService) serve(ctx context.Context, method string, req, resp proto.Message, local localMethod) error {
	err := local(s, ctx, req, resp)
	if err == nil || !s.forwarder.takesOver(ctx, err) {
		return err
	}
	return s.forward(ctx, method, req, resp, local)
}

// forward forwards a request that this node rejected because it doesn't lead.
func (s *kvService) forward(ctx context.Context, method string, req, resp proto.Message, local localMethod) error {
	r := forwarded{method: method, req: req, resp: resp, local: func() error { return local(s, ctx, req, resp) }}
	if _, read := req.(*kvv1.GetRequest); read { // a lease read that met the end of this node's leadership
		return r.local()
	}
	return s.forwarder.toLeader(ctx, r, s.leaderWait)
}

// operation is the localMethod for requests with one operation.
func (s *kvService) operation(ctx context.Context, req, resp proto.Message) error {
	var op kvv1.Operation
	op.FromRequest(req)
	command, err := sessionCommand(&op)
	if err != nil {
		return err
	}
	r, err := s.do(ctx, command, op.GetConsistency())
	if err != nil {
		return err
	}
	respond(resp, &r, s.leaderFor(op.GetConsistency() == kvv1.Consistency_CONSISTENCY_LEASE))
	return nil
}

// leaderFor returns the leader that the response to a read names: a lease read is faster there.
func (s *kvService) leaderFor(leaseRead bool) *kvv1.NotLeader {
	if !leaseRead {
		return nil
	}
	return s.forwarder.otherLeader()
}

// Put implements KV.
func (s *kvService) Put(ctx context.Context, req *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	return unary[kvv1.WriteResponse](ctx, s, kvv1.KV_Put_FullMethodName, req)
}

// Get implements KV.
func (s *kvService) Get(ctx context.Context, req *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return unary[kvv1.GetResponse](ctx, s, kvv1.KV_Get_FullMethodName, req)
}

// Delete implements KV.
func (s *kvService) Delete(ctx context.Context, req *kvv1.DeleteRequest) (*kvv1.DeleteResponse, error) {
	return unary[kvv1.DeleteResponse](ctx, s, kvv1.KV_Delete_FullMethodName, req)
}

// CompareAndSwap implements KV.
func (s *kvService) CompareAndSwap(
	ctx context.Context, req *kvv1.CompareAndSwapRequest,
) (*kvv1.CompareAndSwapResponse, error) {
	return unary[kvv1.CompareAndSwapResponse](ctx, s, kvv1.KV_CompareAndSwap_FullMethodName, req)
}

// Batch implements KV.
func (s *kvService) Batch(ctx context.Context, req *kvv1.BatchRequest) (*kvv1.BatchResponse, error) {
	resp := &kvv1.BatchResponse{}
	if err := s.serve(ctx, kvv1.KV_Batch_FullMethodName, req, resp, (*kvService).batch); err != nil {
		return nil, s.errors.toStatus(err)
	}
	return resp, nil
}

// batch is the localMethod of Batch.
func (s *kvService) batch(ctx context.Context, request, response proto.Message) error {
	req, resp := request.(*kvv1.BatchRequest), response.(*kvv1.BatchResponse)
	command, err := batchCommand(req.GetOperations())
	if err == nil {
		err = setSession(&command, req.GetSession())
	}
	var r kv.Result
	if err == nil {
		r, err = s.do(ctx, command, 0)
	}
	if err != nil {
		return err
	}
	resp.Revision = r.Revision
	resp.AppliedIndex = r.Index
	resp.Succeeded = r.Succeeded
	slab := make([]kvv1.Result, len(r.Steps))
	resp.Results = make([]*kvv1.Result, len(r.Steps))
	for i := range r.Steps {
		op := req.GetOperations()[i]
		slab[i].Id, slab[i].Kind = op.GetId(), op.GetKind()
		fillResult(&slab[i], &r.Steps[i])
		resp.Results[i] = &slab[i]
	}
	s.errors.limitValues(resp.Results, s.maxResponseSize)
	return nil
}

// limitValues bounds the size of an answer, because many reads of one large value could
// need more than the available memory. Values remain in the store until the answer is
// encoded. The first value always fits. Above the limit, a get is refused, and a mismatched
// swap returns its result without the value. The client then requests the rest.
func (t errorTranslator) limitValues(results []*kvv1.Result, limit int) {
	bytes := 0
	for _, r := range results {
		n := len(r.GetValue())
		if n == 0 {
			continue
		}
		if bytes == 0 || bytes+n <= limit {
			bytes += n
			continue
		}
		r.Value = nil
		if r.GetKind() != kvv1.OperationKind_OPERATION_KIND_GET {
			r.ValueOmitted = true
			continue
		}
		r.Succeeded, r.Error = false, t.toOperationError(&clientError{
			code: codes.ResourceExhausted, applied: kvv1.Applied_APPLIED_NO,
			text: fmt.Sprintf("the values of this answer exceed max-request-size, %d bytes: read this key by itself", limit),
		})
	}
}

// fillResult converts a result of the store. The value in dst refers to the store.
func fillResult(dst *kvv1.Result, r *kv.Result) {
	dst.Revision, dst.AppliedIndex = r.Revision, r.Index
	dst.Version, dst.CreateRevision, dst.ModRevision = r.Version, r.CreateRevision, r.ModRevision
	dst.Found, dst.Succeeded, dst.Value, dst.ValueOmitted = r.Found, r.Succeeded, r.Value, r.ValueOmitted
}

// respond fills in the response to a request for one operation. leader may be nil.
func respond(resp proto.Message, r *kv.Result, leader *kvv1.NotLeader) {
	result := kvv1.Result{Leader: leader}
	fillResult(&result, r)
	result.CopyToResponse(resp)
}
