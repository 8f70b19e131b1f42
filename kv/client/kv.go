package client

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

var (
	methodPut    = method{path: kvv1.KV_Put_FullMethodName, kind: write}
	methodGet    = method{path: kvv1.KV_Get_FullMethodName, kind: read}
	methodDelete = method{path: kvv1.KV_Delete_FullMethodName, kind: write}
	methodSwap   = method{path: kvv1.KV_CompareAndSwap_FullMethodName, kind: write}
	methodScan   = method{path: kvv1.KV_Scan_FullMethodName, kind: read}
	methodBatch  = method{path: kvv1.KV_Batch_FullMethodName, kind: write}
)

// writer has the writes of a Client, and of a Session, which applies each of them once.
type writer struct {
	client  *Client
	session *Session // nil for a Client
}

// apply makes a write call. command is the field of the request for a session's command.
func apply[R any, P messageOf[R]](
	ctx context.Context, w *writer, m method, command **kvv1.SessionCommand, req proto.Message,
) (P, error) {
	if w.session != nil {
		*command, m.kind = &kvv1.SessionCommand{}, exactlyOnce
		if err := w.session.begin(ctx, m, *command); err != nil {
			return nil, err
		}
		defer w.session.end(*command)
	}
	return call[R, P](ctx, w.client, m, destination{}, req)
}

// Put writes a key.
func (w *writer) Put(ctx context.Context, key, value []byte) (*kvv1.WriteResponse, error) {
	req := &kvv1.PutRequest{Key: key, Value: value}
	return apply[kvv1.WriteResponse](ctx, w, methodPut, &req.Session, req)
}

// Delete removes a key. A missing key is an answer with Deleted false, not an error.
func (w *writer) Delete(ctx context.Context, key []byte) (*kvv1.DeleteResponse, error) {
	req := &kvv1.DeleteRequest{Key: key}
	return apply[kvv1.DeleteResponse](ctx, w, methodDelete, &req.Session, req)
}

// CompareAndSwap writes a key if it has the expected value. A mismatch is an answer with
// Succeeded false and the current value. It ignores req.Session.
func (w *writer) CompareAndSwap(
	ctx context.Context, req *kvv1.CompareAndSwapRequest,
) (*kvv1.CompareAndSwapResponse, error) {
	req = &kvv1.CompareAndSwapRequest{
		Key: req.GetKey(), Value: req.GetValue(), Expect: req.GetExpect(), ExpectAbsent: req.GetExpectAbsent(),
	}
	return apply[kvv1.CompareAndSwapResponse](ctx, w, methodSwap, &req.Session, req)
}

// Batch applies operations in order and atomically. A compare-and-swap mismatch aborts the
// batch, and the answer has Succeeded false.
func (w *writer) Batch(ctx context.Context, operations []*kvv1.Operation) (*kvv1.BatchResponse, error) {
	req := &kvv1.BatchRequest{Operations: operations}
	return apply[kvv1.BatchResponse](ctx, w, methodBatch, &req.Session, req)
}

// Get reads a key. A missing key is an answer with Found false, not an error.
func (c *Client) Get(ctx context.Context, key []byte, mode ReadMode) (*kvv1.GetResponse, error) {
	req := &kvv1.GetRequest{Key: key, Consistency: mode.Consistency()}
	return call[kvv1.GetResponse](ctx, c, methodGet, destination{spread: mode.IsLoadBalanced()}, req)
}

// Scan returns the keys selected by req, in order and from one consistent snapshot.
// req.Limit is the page size. how replaces the consistency in req. An error comes last,
// with a nil item; the keys before it are valid.
func (c *Client) Scan(ctx context.Context, req *kvv1.ScanRequest, mode ReadMode) iter.Seq2[*kvv1.KeyValue, error] {
	return func(yield func(*kvv1.KeyValue, error) bool) {
		page := proto.CloneOf(req)
		page.Consistency = mode.Consistency()
		to := destination{spread: mode.IsLoadBalanced()}
		for {
			resp := &kvv1.ScanResponse{}
			answered, err := c.callWithRetries(ctx, methodScan, to, page, resp)
			if err != nil {
				yield(nil, err)
				return
			}
			// Only the node that issued a page token accepts it.
			page.PageToken, to.pinned = resp.GetNextPageToken(), answered
			if !c.yieldPage(ctx, resp.GetItems(), to, page, yield) || len(page.GetPageToken()) == 0 {
				return
			}
		}
	}
}

// yieldPage yields items and meanwhile keeps the token of the next page valid. It returns false if
// the caller wants no more.
func (c *Client) yieldPage(
	ctx context.Context, items []*kvv1.KeyValue, to destination, next *kvv1.ScanRequest,
	yield func(*kvv1.KeyValue, error) bool,
) bool {
	if len(next.GetPageToken()) > 0 {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		renewal := proto.CloneOf(next)
		renewal.Renew = true
		go func() {
			for {
				select {
				case <-ctx.Done():
					return
				case <-time.After(250 * time.Millisecond): // a node keeps the snapshot for at least a second
					// If this fails, so does the next page.
					_, _ = c.callWithRetries(ctx, methodScan, to, renewal, &kvv1.ScanResponse{})
				}
			}
		}()
	}
	for _, item := range items {
		if !yield(item, nil) {
			return false
		}
	}
	return true
}
