package scan

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"

	"raftlab/kv"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// Many scans never ask for their second page, and each pinned view keeps overwritten values in
// memory. So once maxPins newer scans have started, a scan that is still on its first page expires
// after excessPinTTL.
const (
	maxPins      = 64
	excessPinTTL = time.Second
)

// A page token consists of the node's ID and the pin's ID, as 8 big-endian bytes each, followed by
// the first key of the next page.
const pageTokenHeaderSize = 16

var (
	errPageTokenUnknown = &rpcerror.Error{
		Code:    codes.FailedPrecondition,
		Applied: kvv1.Applied_APPLIED_NO,
		Message: "page token expired, or belongs to another node",
	}
	errPageTokenReleased = &rpcerror.Error{
		Code:    codes.FailedPrecondition,
		Applied: kvv1.Applied_APPLIED_NO,
		Message: "the node ended the scan to free memory for writes: restart the scan when fewer keys are being " +
			"overwritten, or raise memory-limit",
	}
	errPageTokenInvalid  = rpcerror.Invalidf("page_token was not issued by Scan")
	errPageTokenMismatch = rpcerror.Invalidf("page_token was issued for a different range")
)

// pinnedViews keeps the views of the scans in progress, so that all pages of a scan come from the
// same revision. It is safe for concurrent use.
type pinnedViews struct {
	nodeID  uint64
	firstID uint64        // the IDs of this run start after it
	ttl     time.Duration // how long a view stays pinned after each page

	mu     sync.Mutex
	lastID uint64
	byID   map[uint64]*pinnedView
	closed bool
}

type pinnedView struct {
	view   *kv.View // nil once it has been released to free memory
	keys   keyRange
	active bool // the client has used a page token and has not reached the last page
	expiry *time.Timer
}

// newPinnedViews returns an empty set whose IDs start after firstID.
func newPinnedViews(nodeID, firstID uint64, ttl time.Duration) *pinnedViews {
	return &pinnedViews{nodeID: nodeID, firstID: firstID, ttl: ttl, lastID: firstID, byID: map[uint64]*pinnedView{}}
}

// pin stores the view of a scan over keys and returns its ID.
func (p *pinnedViews) pin(view *kv.View, keys keyRange) uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastID++
	id := p.lastID
	if p.closed {
		return id // its token will be reported as expired
	}

	unpin := func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.byID, id)
	}
	p.byID[id] = &pinnedView{view: view, keys: keys, expiry: time.AfterFunc(p.ttl, unpin)}
	if old := p.byID[id-maxPins]; old != nil && !old.active && old.expiry.Stop() {
		old.expiry.Reset(min(p.ttl, excessPinTTL))
	}
	return id
}

// token returns the page token that resumes the scan with the given pin at nextKey.
func (p *pinnedViews) token(id uint64, nextKey []byte) []byte {
	token := binary.BigEndian.AppendUint64(nil, p.nodeID)
	token = binary.BigEndian.AppendUint64(token, id)
	return append(token, nextKey...)
}

// Issuer returns the ID of the node that issued a page token, or 0 if the token is malformed.
func Issuer(token []byte) uint64 {
	if len(token) < pageTokenHeaderSize {
		return 0
	}
	return binary.BigEndian.Uint64(token)
}

// resume validates a page token for a scan over keys, renews its pin and returns where to continue.
func (p *pinnedViews) resume(token []byte, keys keyRange) (id uint64, nextKey []byte, view *kv.View, err error) {
	if len(token) < pageTokenHeaderSize {
		return 0, nil, nil, errPageTokenInvalid
	}
	id = binary.BigEndian.Uint64(token[8:])
	nextKey = token[pageTokenHeaderSize:]

	p.mu.Lock()
	defer p.mu.Unlock()
	pinned := p.byID[id]
	switch {
	case pinned == nil:
		return 0, nil, nil, p.expiredError(token, id)
	case !pinned.keys.equal(keys):
		return 0, nil, nil, errPageTokenMismatch
	case !keys.contains(nextKey):
		return 0, nil, nil, errPageTokenInvalid
	case pinned.view == nil:
		return 0, nil, nil, errPageTokenReleased
	case !pinned.expiry.Stop():
		return 0, nil, nil, p.expiredError(token, id)
	}
	pinned.active = true
	pinned.expiry.Reset(p.ttl)
	return id, nextKey, pinned.view, nil
}

// expiredError returns the error for a token whose pin is gone. Nothing is kept of such a pin, so the
// error names every limit that may have ended it. p.mu must be held.
func (p *pinnedViews) expiredError(token []byte, id uint64) error {
	age := p.lastID - id // in scans; wraps around like the IDs
	if p.closed || Issuer(token) != p.nodeID || age >= p.lastID-p.firstID {
		return errPageTokenUnknown
	}
	message := fmt.Sprintf("page token expired: it is valid for scan-pin-time=%v after each page", p.ttl)
	if age >= maxPins && p.ttl > excessPinTTL {
		message += fmt.Sprintf(", but a scan on its first or last page ends %v after %d newer scans have started",
			excessPinTTL, maxPins)
	}
	message += "; restart the scan, and renew the token while you process a page"
	return &rpcerror.Error{Code: codes.FailedPrecondition, Applied: kvv1.Applied_APPLIED_NO, Message: message}
}

// finish records that a scan has reached its last page. Its view stays pinned only in case the client
// has to ask for that page again.
func (p *pinnedViews) finish(id uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pinned := p.byID[id]; pinned != nil {
		pinned.active = false
	}
}

// release drops the views of the selected scans, whose next page then fails. It reports whether there
// were any.
func (p *pinnedViews) release(isSelected func(*pinnedView) bool) (released bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, pinned := range p.byID {
		if pinned.view != nil && isSelected(pinned) {
			pinned.view = nil
			released = true
		}
	}
	return released
}

// close unpins all views. Views that are pinned afterward expire immediately.
func (p *pinnedViews) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, pinned := range p.byID {
		pinned.expiry.Stop()
	}
	clear(p.byID)
}
