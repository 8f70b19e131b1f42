// Package scan splits scans of the store into pages.
//
// The first page takes a point-in-time view of the store. If more pages follow, the node pins that
// view, and the page token records the position in it. All pages therefore come from one revision,
// and only the node that issued a token can continue its scan.
package scan

import (
	"sync"
	"time"

	"raftlab/kv"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	// MaxPageKeys is the maximum number of keys in a page.
	MaxPageKeys = 1000
	// MaxPageBytes is the maximum total size of the keys and values in a page. A larger item gets a
	// page of its own.
	MaxPageBytes = 1 << 20
)

// Config configures a [Pager].
type Config struct {
	// NodeID identifies this node in the page tokens; see [Issuer].
	NodeID uint64
	// RunID should be random, so that tokens from before a restart match no scan.
	RunID uint64
	// PinTime is how long a page token remains valid after each page.
	PinTime time.Duration
}

// Pager serves the pages of one node's scans. It keeps the views of the scans in progress, so that all
// pages of a scan come from the same revision. It is safe for concurrent use.
//
// Its methods take requests that have been validated. The keys and values in their responses belong
// to the store, and their errors are of type *rpcerror.Error.
type Pager struct {
	cfg         Config
	maxPageKeys int

	mu     sync.Mutex
	lastID uint64 // the IDs of the pins start after cfg.RunID
	byID   map[uint64]*pinnedView
	closed bool
}

// NewPager returns a pager without any scans. The caller must close it.
func NewPager(cfg Config) *Pager {
	return &Pager{cfg: cfg, maxPageKeys: MaxPageKeys, lastID: cfg.RunID, byID: map[uint64]*pinnedView{}}
}

// FirstPage starts a scan of view, which it pins if more pages follow.
func (p *Pager) FirstPage(view *kv.View, req *kvv1.ScanRequest) *kvv1.ScanResponse {
	keys := rangeOf(req)
	resp, nextKey := p.readPage(view, keys, req)
	if nextKey != nil {
		resp.NextPageToken = p.token(p.pin(view, keys), nextKey)
	}
	return resp
}

// NextPage continues the scan that the request's page token belongs to, or only renews that token
// if the request says so. It fails if the token is invalid or has expired, or if the view was
// released.
func (p *Pager) NextPage(req *kvv1.ScanRequest) (*kvv1.ScanResponse, error) {
	keys := rangeOf(req)
	token := req.GetPageToken()
	pinID, start, view, err := p.resume(token, keys)
	if err != nil {
		return nil, err
	}
	if req.GetRenew() {
		state := view.State()
		return &kvv1.ScanResponse{Revision: state.Revision, AppliedIndex: state.Index, NextPageToken: token}, nil
	}

	resp, nextKey := p.readPage(view, keyRange{start: start, end: keys.end}, req)
	if nextKey == nil {
		p.finish(pinID)
	} else {
		resp.NextPageToken = p.token(pinID, nextKey)
	}
	return resp, nil
}

// readPage reads the first items in keys, up to the limit of req. It also returns the first key of
// the next page, or nil if this page is the last.
func (p *Pager) readPage(
	view *kv.View, keys keyRange, req *kvv1.ScanRequest,
) (resp *kvv1.ScanResponse, nextKey []byte) {
	limit := p.maxPageKeys
	if requested := req.GetLimit(); requested > 0 {
		limit = int(min(int64(requested), int64(limit)))
	}

	state := view.State()
	resp = &kvv1.ScanResponse{Revision: state.Revision, AppliedIndex: state.Index}
	size := 0
	view.Scan(keys.start, keys.end, func(item kv.Item) bool {
		size += len(item.Key) + len(item.Value)
		exceedsSize := len(resp.Items) > 0 && size > MaxPageBytes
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
	if req.GetStopAtLimit() && len(resp.GetItems()) == int(req.GetLimit()) {
		return resp, nil
	}
	return resp, nextKey
}

// ReleaseIdle is like [Pager.ReleaseOutdated] for the scans that no client seems to continue: those
// that are on their first page or have reached their last.
func (p *Pager) ReleaseIdle(revision uint64) bool {
	return p.release(func(v *pinnedView) bool { return !v.active && v.view.State().Revision < revision })
}

// ReleaseOutdated ends the scans of revisions before the given one to free memory, and reports
// whether there were any. Their next pages fail.
func (p *Pager) ReleaseOutdated(revision uint64) bool {
	return p.release(func(v *pinnedView) bool { return v.view.State().Revision < revision })
}

// ReleaseAll is like [Pager.ReleaseOutdated] for all scans.
func (p *Pager) ReleaseAll() { p.release(func(*pinnedView) bool { return true }) }
