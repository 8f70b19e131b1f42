package scan

import (
	"encoding/binary"
	"fmt"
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

type pinnedView struct {
	view   *kv.View // nil once it has been released to free memory
	keys   keyRange
	active bool // the client has used a page token and has not reached the last page
	expiry *time.Timer
}

// pin stores the view of a scan over keys and returns its ID.
func (p *Pager) pin(view *kv.View, keys keyRange) uint64 {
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
	p.byID[id] = &pinnedView{view: view, keys: keys, expiry: time.AfterFunc(p.cfg.PinTime, unpin)}
	if old := p.byID[id-maxPins]; old != nil && !old.active && old.expiry.Stop() {
		old.expiry.Reset(min(p.cfg.PinTime, excessPinTTL))
	}
	return id
}

// token returns the page token that resumes the scan with the given pin at nextKey.
func (p *Pager) token(id uint64, nextKey []byte) []byte {
	token := binary.BigEndian.AppendUint64(nil, p.cfg.NodeID)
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
func (p *Pager) resume(token []byte, keys keyRange) (id uint64, nextKey []byte, view *kv.View, err error) {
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
	pinned.expiry.Reset(p.cfg.PinTime)
	return id, nextKey, pinned.view, nil
}

// expiredError returns the error for a token whose pin is gone. Nothing is kept of such a pin, so the
// error names every limit that may have ended it. p.mu must be held.
func (p *Pager) expiredError(token []byte, id uint64) error {
	age := p.lastID - id // in scans; wraps around like the IDs
	if p.closed || Issuer(token) != p.cfg.NodeID || age >= p.lastID-p.cfg.RunID {
		return errPageTokenUnknown
	}
	message := fmt.Sprintf("page token expired: it is valid for scan-pin-time=%v after each page", p.cfg.PinTime)
	if age >= maxPins && p.cfg.PinTime > excessPinTTL {
		message += fmt.Sprintf(", but a scan on its first or last page ends %v after %d newer scans have started",
			excessPinTTL, maxPins)
	}
	message += "; restart the scan, and renew the token while you process a page"
	return &rpcerror.Error{Code: codes.FailedPrecondition, Applied: kvv1.Applied_APPLIED_NO, Message: message}
}

// finish records that a scan has reached its last page. Its view stays pinned only in case the client
// has to ask for that page again.
func (p *Pager) finish(id uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if pinned := p.byID[id]; pinned != nil {
		pinned.active = false
	}
}

// release drops the views of the selected scans, whose next page then fails. It reports whether there
// were any.
func (p *Pager) release(isSelected func(*pinnedView) bool) (released bool) {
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

// Close ends all scans. The tokens of scans that start afterward expire immediately.
func (p *Pager) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, pinned := range p.byID {
		pinned.expiry.Stop()
	}
	clear(p.byID)
}
