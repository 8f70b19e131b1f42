package client

import (
	"context"
	"iter"
	"time"

	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// pageTokenRenewInterval is how often a scan renews its page token while the caller is processing a
// page. A node keeps the scan's snapshot for at least a second.
const pageTokenRenewInterval = 250 * time.Millisecond

// writer implements the write methods that Client and Session have in common.
type writer struct {
	client  *Client
	session *Session // nil for a Client
}

// invokeWrite performs a write. sessionField points to the Session field of req, which invokeWrite
// sets if w belongs to a session.
func invokeWrite[R any, P messagePointer[R]](
	ctx context.Context, w *writer, m method, sessionField **kvv1.SessionCommand, req proto.Message,
) (P, error) {
	if w.session != nil {
		m.kind = kindSessionWrite
		command := &kvv1.SessionCommand{}
		if err := w.session.acquireSequence(ctx, m, command); err != nil {
			return nil, err
		}
		defer w.session.releaseSequence(command.GetSequence())
		*sessionField = command
	}
	return invoke[R, P](ctx, w.client, m, destination{}, req)
}

// Put sets key to value. It returns after a quorum has committed the write and the leader has
// applied it.
//
// An error does not imply that the write had no effect; check it with [Applied]. The caller may
// reuse key and value as soon as Put returns.
func (w *writer) Put(ctx context.Context, key, value []byte) (*kvv1.WriteResponse, error) {
	req := &kvv1.PutRequest{Key: key, Value: value}
	return invokeWrite[kvv1.WriteResponse](ctx, w, methodPut, &req.Session, req)
}

// Delete deletes key. If the key does not exist, Delete succeeds and the response has Deleted set
// to false.
//
// An error does not imply that the key was not deleted; check it with [Applied]. The caller may
// reuse key as soon as Delete returns.
func (w *writer) Delete(ctx context.Context, key []byte) (*kvv1.DeleteResponse, error) {
	req := &kvv1.DeleteRequest{Key: key}
	return invokeWrite[kvv1.DeleteResponse](ctx, w, methodDelete, &req.Session, req)
}

// CompareAndSwap atomically sets req.Key to req.Value if the key's current value is req.Expect or,
// with req.ExpectAbsent, if the key does not exist. A mismatch is not an error: the response then
// has Succeeded set to false and contains the current value. req.Session is ignored.
//
// An error does not imply that the swap had no effect; check it with [Applied]. CompareAndSwap does
// not modify req, and the caller may reuse it as soon as the call returns.
func (w *writer) CompareAndSwap(
	ctx context.Context, req *kvv1.CompareAndSwapRequest,
) (*kvv1.CompareAndSwapResponse, error) {
	req = &kvv1.CompareAndSwapRequest{
		Key:          req.GetKey(),
		Value:        req.GetValue(),
		Expect:       req.GetExpect(),
		ExpectAbsent: req.GetExpectAbsent(),
	}
	return invokeWrite[kvv1.CompareAndSwapResponse](ctx, w, methodCompareAndSwap, &req.Session, req)
}

// Batch applies operations atomically and in order, each seeing the effects of the earlier ones. If
// a compare-and-swap among them does not match, none of the writes take effect. That is not an
// error: the response then has Succeeded set to false.
//
// An error does not imply that the batch had no effect; check it with [Applied]. Batch does not
// modify the operations, and the caller may reuse them as soon as it returns.
func (w *writer) Batch(ctx context.Context, operations []*kvv1.Operation) (*kvv1.BatchResponse, error) {
	req := &kvv1.BatchRequest{Operations: operations}
	return invokeWrite[kvv1.BatchResponse](ctx, w, methodBatch, &req.Session, req)
}

// Get reads key with the consistency that mode selects. If the key does not exist, Get succeeds and
// the response has Found set to false.
//
// A failed Get has no effect and is always safe to retry. The caller may reuse key as soon as Get
// returns.
func (c *Client) Get(ctx context.Context, key []byte, mode ReadMode) (*kvv1.GetResponse, error) {
	req := &kvv1.GetRequest{Key: key, Consistency: mode.Consistency()}
	return invoke[kvv1.GetResponse](ctx, c, methodGet, destinationFor(mode), req)
}

// Scan returns an iterator over the items that req selects, in key order and from one consistent
// snapshot. req.Limit is the page size. If you only want the first req.Limit items, also set
// req.StopAtLimit: breaking out of the loop works too, but leaves the node to hold the snapshot until
// it expires. mode overrides req.Consistency.
//
// The iterator fetches pages on demand and keeps the node's snapshot alive while the loop body
// runs. If a page fails, for example because that node has gone away, it yields a nil item with the
// error and stops. The items before the error are valid.
//
// Each loop over the iterator performs a new scan. Unlike other methods, Scan thus retains req:
// the iterator copies it at the start of each loop. The caller owns the items.
func (c *Client) Scan(ctx context.Context, req *kvv1.ScanRequest, mode ReadMode) iter.Seq2[*kvv1.KeyValue, error] {
	return func(yield func(*kvv1.KeyValue, error) bool) {
		pageReq := proto.CloneOf(req)
		pageReq.Consistency = mode.Consistency()
		dest := destinationFor(mode)
		for {
			resp := &kvv1.ScanResponse{}
			servedBy, err := c.invokeWithRetries(ctx, methodScan, dest, pageReq, resp)
			if err != nil {
				yield(nil, err)
				return
			}
			pageReq.PageToken = resp.GetNextPageToken()
			if pageReq.GetStopAtLimit() {
				pageReq.Limit -= min(pageReq.GetLimit(), uint32(len(resp.GetItems())))
			}
			dest.pinned = servedBy // the page token refers to a snapshot on that node

			wantsMore := c.yieldPage(ctx, resp.GetItems(), dest, pageReq, yield)
			if !wantsMore || len(pageReq.GetPageToken()) == 0 {
				return
			}
		}
	}
}

// yieldPage yields the items of a page while it keeps the token in nextReq from expiring. It
// returns false if the caller has stopped the iteration.
func (c *Client) yieldPage(
	ctx context.Context, items []*kvv1.KeyValue, dest destination, nextReq *kvv1.ScanRequest,
	yield func(*kvv1.KeyValue, error) bool,
) bool {
	if len(nextReq.GetPageToken()) > 0 {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		renewReq := proto.CloneOf(nextReq)
		renewReq.Renew = true
		go c.renewPageToken(ctx, dest, renewReq)
	}
	for _, item := range items {
		if !yield(item, nil) {
			return false
		}
	}
	return true
}

// renewPageToken sends req periodically until ctx is canceled.
func (c *Client) renewPageToken(ctx context.Context, dest destination, req *kvv1.ScanRequest) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(pageTokenRenewInterval):
			// If the token expires, the request for the next page reports it.
			_, _ = c.invokeWithRetries(ctx, methodScan, dest, req, &kvv1.ScanResponse{})
		}
	}
}
