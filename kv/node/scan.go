package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"math"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/dial"
	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Errors of page tokens.
var (
	errPageTokenExpired = &clientError{
		code: codes.FailedPrecondition, applied: kvv1.Applied_APPLIED_NO,
		text: "page token expired, or belongs to another node",
	}
	errPageTokenInvalid  = invalidf("page_token is not one that Scan gave out")
	errPageTokenMismatch = invalidf("page_token was given out for another range")
)

// maxPageBytes bounds the keys and values per page of Scan. A larger item gets a page of its
// own.
const maxPageBytes = 1 << 20

// keyRange includes start and excludes end; a nil end is unlimited.
type keyRange struct{ start, end []byte }

func (r keyRange) equal(o keyRange) bool {
	return bytes.Equal(r.start, o.start) && bytes.Equal(r.end, o.end)
}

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

// prefixEnd returns the first key after all keys with the prefix, or nil if there is none.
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

// Scan implements KV. The first page creates a view of the store. If more pages follow, the
// node pins the view, and the page token contains the position in it.
func (s *kvService) Scan(ctx context.Context, req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) {
	resp, err := s.scan(ctx, req)
	return resp, s.errors.toStatus(err)
}

func (s *kvService) scan(ctx context.Context, req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) {
	if err := cmp.Or(checkScan(req), ctx.Err()); err != nil {
		return nil, err
	}
	keys := scanRange(req)
	next, pinned, view := keys.start, uint64(0), (*kv.View)(nil)
	if token := req.GetPageToken(); len(token) > 0 {
		if owner := s.forwarder.issuer(ctx, token); owner != nil {
			return s.forwardScan(ctx, owner, req)
		}
		var err error
		if pinned, next, view, err = s.pins.resume(token, keys); err != nil {
			return nil, err
		}
		if req.GetRenew() {
			state := view.State()
			return &kvv1.ScanResponse{Revision: state.Revision, AppliedIndex: state.Index, NextPageToken: token}, nil
		}
	} else {
		if _, err := s.do(ctx, kv.Command{Kind: kv.KindGet}, req.GetConsistency()); err != nil {
			return nil, err
		}
		view = s.store.View()
	}
	limit := s.maxPageKeys
	if n := req.GetLimit(); n > 0 {
		limit = int(min(int64(n), int64(s.maxPageKeys)))
	}
	resp, next := page(view, keyRange{start: next, end: keys.end}, limit)
	if next != nil {
		if pinned == 0 {
			pinned = s.pins.pin(view, keys)
		}
		resp.NextPageToken = s.pins.token(pinned, next)
	}
	return resp, nil
}

// issuer returns the member that issued a page token, if that is another node and the request may be forwarded.
// Behind a load balancer, each page of a scan may arrive at a different node.
func (f *forwarder) issuer(ctx context.Context, token []byte) *kvv1.Member {
	if len(token) < pageTokenHeaderSize || !f.permits(ctx) {
		return nil
	}
	id := binary.BigEndian.Uint64(token)
	if id == f.n.ID() {
		return nil
	}
	return f.n.replica.Membership().Member(id)
}

// forwardScan gets a page from the node that holds the scan's view.
func (s *kvService) forwardScan(
	ctx context.Context, owner *kvv1.Member, req *kvv1.ScanRequest,
) (*kvv1.ScanResponse, error) {
	if err := s.errors.checkCluster(ctx); err != nil {
		return nil, err
	}
	resp := &kvv1.ScanResponse{}
	r := forwarded{method: kvv1.KV_Scan_FullMethodName, req: req, resp: resp}
	_, err := s.forwarder.invoke(ctx, owner.GetId(), owner.GetAddress(), r)
	st, fromRPC := status.FromError(err)
	switch {
	case err == nil:
		return resp, nil
	case !fromRPC:
		return nil, err
	}
	return nil, &clientError{
		code: st.Code(), applied: kvv1.Applied_APPLIED_NO,
		text: fmt.Sprintf("node %d, which issued the page token: %s", owner.GetId(), dial.DescribeError(err)),
	}
}

// page reads one page. It returns the first key of the next page, or nil if there is none.
func page(v *kv.View, keys keyRange, limit int) (*kvv1.ScanResponse, []byte) {
	state := v.State()
	resp := &kvv1.ScanResponse{Revision: state.Revision, AppliedIndex: state.Index}
	var (
		next []byte
		size int
	)
	v.Scan(keys.start, keys.end, func(item kv.Item) bool {
		size += len(item.Key) + len(item.Value)
		if len(resp.Items) == limit || len(resp.Items) > 0 && size > maxPageBytes {
			next = item.Key
			return false
		}
		resp.Items = append(resp.Items, &kvv1.KeyValue{
			Key: item.Key, Value: item.Value,
			Version: item.Version, CreateRevision: item.CreateRevision, ModRevision: item.ModRevision,
		})
		return true
	})
	return resp, next
}

const (
	maxPage = 1000 // keys per page of Scan
	// maxPins is the number of scans after which one without a second page lasts no longer than
	// excessPinTTL. Many scans need one page only, and each pinned view keeps what was overwritten since.
	maxPins      = 64
	excessPinTTL = time.Second
)

// pinnedViews holds the views of page tokens, each for hold after its last page. All methods are safe for
// concurrent use.
type pinnedViews struct {
	node uint64 // the id of this node
	ttl  time.Duration

	mu   sync.Mutex
	last uint64 // newest id
	byID map[uint64]*pin
	done bool
}

type pin struct {
	view      *kv.View
	keys      keyRange
	continued bool // it has had a second page
	timer     *time.Timer
}

// newPinnedViews starts at a random id, so that the tokens of an earlier run match no pin.
func newPinnedViews(node, random uint64, hold time.Duration) *pinnedViews {
	return &pinnedViews{node: node, last: random, ttl: hold, byID: map[uint64]*pin{}}
}

// pin stores a view and returns its id.
func (p *pinnedViews) pin(v *kv.View, keys keyRange) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last++
	id := p.last
	if p.done {
		return id // the token has expired
	}
	p.byID[id] = &pin{view: v, keys: keys, timer: time.AfterFunc(p.ttl, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.byID, id)
	})}
	if old := p.byID[id-maxPins]; old != nil && !old.continued && old.timer.Stop() {
		old.timer.Reset(min(p.ttl, excessPinTTL))
	}
	return id
}

// A page token contains the node's id, the pin's id and the next key.
const pageTokenHeaderSize = 16

func (p *pinnedViews) token(id uint64, next []byte) []byte {
	token := binary.BigEndian.AppendUint64(nil, p.node)
	token = binary.BigEndian.AppendUint64(token, id)
	return append(token, next...)
}

// resume returns the view of a token and renews its pin.
func (p *pinnedViews) resume(token []byte, keys keyRange) (id uint64, next []byte, v *kv.View, err error) {
	if len(token) < pageTokenHeaderSize {
		return 0, nil, nil, errPageTokenInvalid
	}
	id, next = binary.BigEndian.Uint64(token[8:]), token[pageTokenHeaderSize:]
	p.mu.Lock()
	defer p.mu.Unlock()
	found := p.byID[id]
	switch {
	case found == nil:
		return 0, nil, nil, errPageTokenExpired
	case !found.keys.equal(keys):
		return 0, nil, nil, errPageTokenMismatch
	case bytes.Compare(next, keys.start) < 0 || keys.end != nil && bytes.Compare(next, keys.end) >= 0:
		return 0, nil, nil, errPageTokenInvalid
	case !found.timer.Stop():
		return 0, nil, nil, errPageTokenExpired
	}
	found.continued = true
	found.timer.Reset(p.ttl)
	return id, next, found.view, nil
}

// close drops all pins. Later ones are not kept.
func (p *pinnedViews) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.done = true
	for _, one := range p.byID {
		one.timer.Stop()
	}
	clear(p.byID)
}
