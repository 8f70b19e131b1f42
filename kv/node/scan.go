package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"

	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	"raftlab/kv"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// maxPageKeys is the maximum number of keys in a page of a scan.
	maxPageKeys = 1000
	// maxPageBytes is the maximum total size of the keys and values in a page. A larger item gets a
	// page of its own.
	maxPageBytes = 1 << 20
)

// keyRange is the half-open range [start, end). A nil end means that there is no upper bound.
type keyRange struct{ start, end []byte }

func (r keyRange) equal(other keyRange) bool {
	return bytes.Equal(r.start, other.start) && bytes.Equal(r.end, other.end)
}

func (r keyRange) contains(key []byte) bool {
	return bytes.Compare(key, r.start) >= 0 && (r.end == nil || bytes.Compare(key, r.end) < 0)
}

// scanRange returns the range of keys that a request asks for.
func scanRange(req *kvv1.ScanRequest) keyRange {
	if prefix := req.GetPrefix(); len(prefix) > 0 {
		return keyRange{start: prefix, end: prefixEnd(prefix)}
	}
	r := keyRange{start: req.GetStart()}
	if len(req.GetEnd()) > 0 {
		r.end = req.GetEnd()
	}
	return r
}

// prefixEnd returns the smallest key that is greater than all keys with the given prefix, or nil if
// there is none.
func prefixEnd(prefix []byte) []byte {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] < math.MaxUint8 {
			end := bytes.Clone(prefix[:i+1])
			end[i]++
			return end
		}
	}
	return nil
}

// Scan implements kvv1.KVServer. The first page takes a point-in-time view of the store. If more
// pages follow, the node pins that view, and the page token records the position in it.
func (s *kvService) Scan(ctx context.Context, req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) {
	resp, err := s.scan(ctx, req)
	return resp, s.errors.Status(err)
}

func (s *kvService) scan(ctx context.Context, req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) {
	if err := cmp.Or(validateScan(req), ctx.Err()); err != nil {
		return nil, err
	}
	keys := scanRange(req)

	var (
		view  *kv.View
		pinID uint64 // 0 until the view is pinned
		start = keys.start
	)
	if token := req.GetPageToken(); len(token) > 0 {
		if issuer := s.forwarder.tokenIssuer(ctx, token); issuer != nil {
			return s.forwardScan(ctx, issuer, req)
		}
		var err error
		if pinID, start, view, err = s.pins.resume(token, keys); err != nil {
			return nil, err
		}
		if req.GetRenew() {
			state := view.State()
			return &kvv1.ScanResponse{Revision: state.Revision, AppliedIndex: state.Index, NextPageToken: token}, nil
		}
	} else {
		// A get without a key just waits for the read barrier.
		if _, err := s.execute(ctx, kv.Command{Kind: kv.KindGet}, req.GetConsistency()); err != nil {
			return nil, err
		}
		if view = s.store.View(); view.State().Unloaded {
			return nil, rpcerror.ErrStoreUnloaded
		}
	}

	limit := s.maxPageKeys
	if requested := req.GetLimit(); requested > 0 {
		limit = int(min(int64(requested), int64(s.maxPageKeys)))
	}
	resp, nextKey := readPage(view, keyRange{start: start, end: keys.end}, limit)
	reachedLimit := req.GetStopAtLimit() && len(resp.GetItems()) == int(req.GetLimit())
	if nextKey == nil || reachedLimit {
		s.pins.finish(pinID)
		return resp, nil
	}
	if pinID == 0 {
		pinID = s.pins.pin(view, keys)
	}
	resp.NextPageToken = s.pins.token(pinID, nextKey)
	return resp, nil
}

// readPage reads up to limit items. It also returns the first key of the next page, or nil if this
// page is the last.
func readPage(view *kv.View, keys keyRange, limit int) (resp *kvv1.ScanResponse, nextKey []byte) {
	state := view.State()
	resp = &kvv1.ScanResponse{Revision: state.Revision, AppliedIndex: state.Index}
	size := 0
	view.Scan(keys.start, keys.end, func(item kv.Item) bool {
		size += len(item.Key) + len(item.Value)
		exceedsSize := len(resp.Items) > 0 && size > maxPageBytes
		if len(resp.Items) == limit || exceedsSize {
			nextKey = item.Key
			return false
		}
		resp.Items = append(resp.Items, &kvv1.KeyValue{
			Key:            item.Key,
			Value:          item.Value,
			Version:        item.Version,
			CreateRevision: item.CreateRevision,
			ModRevision:    item.ModRevision,
		})
		return true
	})
	return resp, nextKey
}

// tokenIssuer returns the member that issued a page token, if that is another node and the request
// may be forwarded. Behind a load balancer, each page of a scan may arrive at a different node.
func (f *forwarder) tokenIssuer(ctx context.Context, token []byte) *kvv1.Member {
	if len(token) < pageTokenHeaderSize || !f.canForward(ctx) {
		return nil
	}
	nodeID := binary.BigEndian.Uint64(token)
	if nodeID == f.n.ID() {
		return nil
	}
	return f.n.replica.Membership().Member(nodeID)
}

// forwardScan fetches a page from the node that has pinned the scan's view.
func (s *kvService) forwardScan(
	ctx context.Context, issuer *kvv1.Member, req *kvv1.ScanRequest,
) (*kvv1.ScanResponse, error) {
	if err := s.errors.CheckCluster(ctx); err != nil {
		return nil, err
	}
	resp := &kvv1.ScanResponse{}
	call := forwardedCall{method: kvv1.KV_Scan_FullMethodName, req: req, resp: resp}
	_, err := s.forwarder.invoke(ctx, issuer.GetId(), issuer.GetAddress(), call)
	if err == nil {
		return resp, nil
	}

	st, isStatus := status.FromError(err)
	if !isStatus {
		return nil, err
	}
	return nil, &rpcerror.Error{
		Code:    st.Code(),
		Applied: kvv1.Applied_APPLIED_NO,
		Message: fmt.Sprintf("node %d, which issued the page token: %s", issuer.GetId(), dial.DescribeError(err)),
	}
}
