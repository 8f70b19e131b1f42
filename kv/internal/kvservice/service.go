package kvservice

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/metric"
	"raftlab/kv"
	"raftlab/kv/internal/forward"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/replica"
	"raftlab/kv/internal/rpcerror"
	"raftlab/kv/internal/scan"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Replica is the part of [replica.Replica] that the service uses.
type Replica interface {
	Submit([]replica.Write) error
	Read(replica.ReadWaiter) error
	ReadUnderLease(replica.ReadWaiter) (ready bool, err error)
}

// Config configures a [Service]. All fields are required.
type Config struct {
	// Store serves the reads. The service doesn't write to it.
	Store *kv.Store
	// Replica takes the writes, and says when Store is recent enough for a read.
	Replica Replica
	// Forwarder takes the requests that only another node can serve.
	Forwarder *forward.Forwarder
	// Pager keeps the scans in progress. [Service.Stop] closes it.
	Pager *scan.Pager
	// Errors converts errors to responses.
	Errors rpcerror.Translator
	// MaxResponseSize is the maximum total size in bytes of the values in a response to several
	// operations.
	MaxResponseSize int
	// LeaderWait is how long a write waits for a leader that it can be forwarded to.
	LeaderWait time.Duration
}

// Histograms holds the latencies of a [Service].
type Histograms struct {
	// Gets covers only successful gets.
	Gets metric.Histogram `histogram:"get_nanos" usage:"latency of a get, from its arrival at this node until its response"`
}

// Counters holds the totals of a [Service].
type Counters struct {
	// ResponseSizeReached counts the values that exceeded [Config.MaxResponseSize].
	ResponseSizeReached atomic.Uint64 `counter:"response_size_reached" usage:"values that max-request-size kept out of a response to several operations"`
}

// Service implements kvv1.KVServer. It is safe for concurrent use.
//
// Its errors are gRPC statuses. The values in its responses may be shared with the store, so a
// caller must not modify them.
type Service struct {
	kvv1.UnimplementedKVServer

	cfg          Config
	histograms   *Histograms
	counters     *Counters
	lastStreamID *atomic.Uint64

	ctx    context.Context // canceled by Stop
	cancel context.CancelFunc
}

// New returns a service. The caller must call [Service.Stop].
func New(cfg Config) *Service {
	s := &Service{
		cfg:          cfg,
		histograms:   new(Histograms),
		counters:     new(Counters),
		lastStreamID: new(atomic.Uint64),
	}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	return s
}

// WithLeaderWait returns a service that shares everything with s, including its metrics and the
// effect of Stop, except for [Config.LeaderWait].
func (s *Service) WithLeaderWait(wait time.Duration) *Service {
	other := *s
	other.cfg.LeaderWait = wait
	return &other
}

// Stop ends all scans, and makes each stream end once it has sent its outstanding responses. It
// doesn't wait for that. The replica must already have stopped, because a stream then reports that
// its remaining requests weren't applied.
func (s *Service) Stop() {
	s.cancel()
	s.cfg.Pager.Close()
}

// Histograms returns the service's latencies, which keep changing.
func (s *Service) Histograms() *Histograms { return s.histograms }

// Counters returns the service's totals, which keep changing.
func (s *Service) Counters() *Counters { return s.counters }

// localHandler serves a request on this node and fills in the response.
type localHandler func(s *Service, ctx context.Context, req, resp proto.Message) error

// serve serves a request on this node, or forwards it if only the leader can serve it.
func (s *Service) serve(ctx context.Context, method string, req, resp proto.Message, handle localHandler) error {
	err := handle(s, ctx, req, resp)
	if err == nil || !s.cfg.Forwarder.ShouldForward(ctx, err) {
		return err
	}
	if _, isRead := req.(*kvv1.GetRequest); isRead {
		// This is a lease read that was waiting when the node lost its leadership. As a follower, the
		// node can serve it as a linearizable read.
		return handle(s, ctx, req, resp)
	}
	return s.cfg.Forwarder.ToLeader(ctx, forward.Call{
		Method:       method,
		Request:      req,
		Response:     resp,
		ServeLocally: func() error { return handle(s, ctx, req, resp) },
	}, s.cfg.LeaderWait)
}

// serveOperation serves a unary RPC that carries a single operation and returns a Response.
func serveOperation[Response any, ResponsePtr interface {
	*Response
	proto.Message
}](ctx context.Context, s *Service, method string, req proto.Message) (ResponsePtr, error) {
	resp := ResponsePtr(new(Response))
	if err := s.serve(ctx, method, req, resp, (*Service).handleOperation); err != nil {
		return nil, s.cfg.Errors.Status(err)
	}
	return resp, nil
}

// handleOperation is the localHandler for requests that carry a single operation.
func (s *Service) handleOperation(ctx context.Context, req, resp proto.Message) error {
	var op kvv1.Operation
	op.FromRequest(req)
	command, err := toSessionCommand(&op)
	if err != nil {
		return err
	}
	result, err := s.execute(ctx, command, op.GetConsistency())
	if err != nil {
		return err
	}
	isLeaseRead := op.GetConsistency() == kvv1.Consistency_CONSISTENCY_LEASE
	response := kvv1.Result{Leader: s.leaderHintFor(isLeaseRead)}
	fillResult(&response, &result)
	response.CopyToResponse(resp)
	return nil
}

// leaderHintFor returns the leader to name in the response to a read, or nil. Only lease reads get
// a hint, because they have lower latency on the leader.
func (s *Service) leaderHintFor(isLeaseRead bool) *kvv1.NotLeader {
	if !isLeaseRead {
		return nil
	}
	return s.cfg.Forwarder.OtherLeader()
}

// Put implements kvv1.KVServer.
func (s *Service) Put(ctx context.Context, req *kvv1.PutRequest) (*kvv1.WriteResponse, error) {
	return serveOperation[kvv1.WriteResponse](ctx, s, kvv1.KV_Put_FullMethodName, req)
}

// Get implements kvv1.KVServer.
func (s *Service) Get(ctx context.Context, req *kvv1.GetRequest) (*kvv1.GetResponse, error) {
	return serveOperation[kvv1.GetResponse](ctx, s, kvv1.KV_Get_FullMethodName, req)
}

// Delete implements kvv1.KVServer.
func (s *Service) Delete(ctx context.Context, req *kvv1.DeleteRequest) (*kvv1.DeleteResponse, error) {
	return serveOperation[kvv1.DeleteResponse](ctx, s, kvv1.KV_Delete_FullMethodName, req)
}

// CompareAndSwap implements kvv1.KVServer.
func (s *Service) CompareAndSwap(
	ctx context.Context, req *kvv1.CompareAndSwapRequest,
) (*kvv1.CompareAndSwapResponse, error) {
	return serveOperation[kvv1.CompareAndSwapResponse](ctx, s, kvv1.KV_CompareAndSwap_FullMethodName, req)
}

// ReadValue returns the value of a key, or a NotFound status, and reserves memory for the response
// that carries it. It implements httpapi.KeyStore.
func (s *Service) ReadValue(ctx context.Context, key []byte) ([]byte, error) {
	flight := inflight.FromContext(ctx)
	reserved, err := flight.ReserveResponse(ctx, inflight.UnlessSmall(int64(s.cfg.Store.ValueSize(key))))
	if err != nil {
		return nil, s.cfg.Errors.Status(err)
	}
	resp, err := s.Get(ctx, &kvv1.GetRequest{Key: key})
	if err == nil && !resp.GetFound() {
		err = status.Error(codes.NotFound, "the key does not exist")
	}
	reserved.Resize(inflight.UnlessSmall(int64(len(resp.GetValue()))))
	flight.Send(reserved)
	return resp.GetValue(), err
}

// Batch implements kvv1.KVServer.
func (s *Service) Batch(ctx context.Context, req *kvv1.BatchRequest) (*kvv1.BatchResponse, error) {
	resp := &kvv1.BatchResponse{}
	if err := s.serve(ctx, kvv1.KV_Batch_FullMethodName, req, resp, (*Service).handleBatch); err != nil {
		return nil, s.cfg.Errors.Status(err)
	}
	return resp, nil
}

// handleBatch is the localHandler for Batch.
func (s *Service) handleBatch(ctx context.Context, request, response proto.Message) error {
	req := request.(*kvv1.BatchRequest)
	resp := response.(*kvv1.BatchResponse)
	command, err := toBatchCommand(req.GetOperations())
	if err != nil {
		return err
	}
	if err := setSession(&command, req.GetSession()); err != nil {
		return err
	}
	result, err := s.execute(ctx, command, kvv1.Consistency_CONSISTENCY_UNSPECIFIED)
	if err != nil {
		return err
	}

	resp.Revision = result.Revision
	resp.AppliedIndex = result.Index
	resp.Succeeded = result.Succeeded
	results := make([]kvv1.Result, len(result.Steps)) // one allocation for all of them
	resp.Results = make([]*kvv1.Result, len(result.Steps))
	for i := range result.Steps {
		op := req.GetOperations()[i]
		results[i].Id = op.GetId()
		results[i].Kind = op.GetKind()
		fillResult(&results[i], &result.Steps[i])
		resp.Results[i] = &results[i]
	}
	s.limitValues(resp.Results)
	return nil
}

// limitValues bounds the total size of the values in a response, because many reads of one large
// value could otherwise need more memory than is available. Until the response is encoded, the
// values only reference the store.
//
// The first value is always kept. Beyond the limit, a get fails and a mismatched compare-and-swap
// returns its result without the value. The client then requests the missing values separately.
func (s *Service) limitValues(results []*kvv1.Result) {
	total := 0
	for _, result := range results {
		size := len(result.GetValue())
		if size == 0 {
			continue
		}
		if total == 0 || total+size <= s.cfg.MaxResponseSize {
			total += size
			continue
		}

		s.counters.ResponseSizeReached.Add(1)
		result.Value = nil
		if result.GetKind() != kvv1.OperationKind_OPERATION_KIND_GET {
			result.ValueOmitted = true
			continue
		}
		result.Succeeded = false
		result.Error = s.cfg.Errors.OperationError(&rpcerror.Error{
			Code:    codes.ResourceExhausted,
			Applied: kvv1.Applied_APPLIED_NO,
			Message: fmt.Sprintf("the values in this response exceed max-request-size (%d bytes): read this key separately",
				s.cfg.MaxResponseSize),
		})
	}
}

// fillResult copies a result of the store to dst. The value is shared rather than copied.
func fillResult(dst *kvv1.Result, src *kv.Result) {
	dst.Revision = src.Revision
	dst.AppliedIndex = src.Index
	dst.Version = src.Version
	dst.CreateRevision = src.CreateRevision
	dst.ModRevision = src.ModRevision
	dst.Found = src.Found
	dst.Succeeded = src.Succeeded
	dst.Value = src.Value
	dst.ValueOmitted = src.ValueOmitted
}
