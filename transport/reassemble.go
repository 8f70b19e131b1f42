package transport

import (
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/metric"
)

// maxReassembledSize is the largest entry that is reassembled.
const maxReassembledSize = 256 << 20

// reassembler joins the fragments of an entry. Each peer sends one entry at a time, in
// order. A Reassembler has no clock and no goroutine, and is safe for concurrent use.
//
// Errors are gRPC statuses: InvalidArgument for a fragment that doesn't continue the
// current entry, ResourceExhausted for an exceeded bound. After an error the peer's current
// entry is dropped.
type reassembler struct {
	mu        sync.Mutex
	peers     map[uint64]*assembly
	durations *metric.Histogram
}

// assembly is the current entry of one peer.
type assembly struct {
	epoch  uint64
	header *pb.Message // nil if there is none
	data   []byte      // with room for the whole entry
	begun  time.Time
}

// newReassembler returns an empty Reassembler.
func newReassembler() *reassembler {
	return &reassembler{peers: make(map[uint64]*assembly), durations: new(metric.Histogram)}
}

// addFragment copies the fragment of a frame, whose header is that of the message. After the last
// fragment it returns the message with its one entry, and nil before. The caller must have
// checked the sender and its epoch.
func (r *reassembler) addFragment(f *Frame, header *pb.Message, now time.Time) (*pb.Message, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	a := r.peers[f.From]
	if a == nil {
		a = new(assembly)
		r.peers[f.From] = a
	}
	switch {
	case f.Epoch < a.epoch:
		return nil, invalidf("fragment of epoch %d, the current epoch is %d", f.Epoch, a.epoch)
	case f.Epoch > a.epoch:
		a.drop()
		a.epoch = f.Epoch
	}
	m, err := r.add(a, f, header, now)
	if err != nil {
		a.drop()
	}
	return m, err
}

func (r *reassembler) add(a *assembly, f *Frame, header *pb.Message, now time.Time) (*pb.Message, error) {
	if f.Fragment.Offset == 0 {
		a.drop()
		if err := a.begin(f, header); err != nil {
			return nil, err
		}
		a.begun = now
	}
	if err := a.write(&f.Fragment); err != nil {
		return nil, err
	}
	if len(a.data) < cap(a.data) {
		return nil, nil //nolint:nilnil // incomplete
	}
	m, s := a.header, new(entrySlab)
	if err := decodeEntry(a.data, s); err != nil {
		return nil, invalidf("reassembled entry: %v", err)
	}
	a.drop()
	r.durations.Record(int64(now.Sub(a.begun)))
	m.Entries = []*pb.Entry{&s.entry}
	return m, nil
}

// begin starts an entry.
func (a *assembly) begin(f *Frame, header *pb.Message) error {
	total := f.Fragment.Total
	switch {
	case header == nil || header.GetType() != pb.MsgApp:
		return invalidf("first fragment without a MsgApp")
	case total > maxReassembledSize:
		return status.Errorf(codes.ResourceExhausted, "fragmented entry of %d bytes exceeds the limit of %d", total,
			maxReassembledSize)
	}
	a.header, a.data = header, make([]byte, 0, total)
	return nil
}

// write appends a fragment.
func (a *assembly) write(p *Fragment) error {
	have, total, size := len(a.data), cap(a.data), p.Len()
	switch {
	case p.Offset != uint64(have) || p.Total != uint64(total):
		return status.Errorf(codes.InvalidArgument,
			"fragment at offset %d of %d does not follow %d bytes of %d", p.Offset, p.Total, have, total)
	case size == 0 || size > total-have:
		return invalidf("fragment of %d bytes where 1 to %d are missing", size, total-have)
	}
	for _, b := range p.Data {
		a.data = append(a.data, b...)
	}
	return nil
}

// endEpoch drops the current entry of a peer's epoch, after its connection closed.
func (r *reassembler) endEpoch(from, epoch uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if a := r.peers[from]; a != nil && a.epoch == epoch {
		a.drop()
	}
}

// forget drops everything about a peer.
func (r *reassembler) forget(from uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.peers, from)
}

// drop ends the current entry, if any.
func (a *assembly) drop() { a.header, a.data = nil, nil }
