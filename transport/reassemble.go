package transport

import (
	"sync"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"raftlab/internal/metric"
)

const (
	// maxEntryData is the size of the largest data of an entry that is cut into fragments.
	maxEntryData = 256 << 20
	// maxEntryOverhead bounds the rest of an encoded entry: four tags, the type, the term, the index and a length.
	maxEntryOverhead = 4 + 1 + 10 + 10 + 5
	// maxReassembledSize is the size of the largest encoded entry that a node reassembles.
	maxReassembledSize = maxEntryData + maxEntryOverhead
	// maxReassemblyMemory bounds the partial entries of all senders together, in bytes.
	maxReassemblyMemory = 1 << 30
)

// reassembler joins the fragments of entries. Each peer sends the fragments of one entry at a time,
// in order. A reassembler has no clock and no goroutine, and is safe for concurrent use.
type reassembler struct {
	maxMemory int

	mu        sync.Mutex
	peers     map[uint64]*partialEntry
	durations *metric.Histogram // from the first fragment to the last
}

// partialEntry is the entry that is being received from one peer.
type partialEntry struct {
	epoch  uint64
	header *pb.Message // nil between entries
	data   assembly
	memory int // bounds the bytes that data occupies

	start, lastProgress time.Time
}

func newReassembler() *reassembler {
	return &reassembler{
		maxMemory: maxReassemblyMemory, peers: make(map[uint64]*partialEntry), durations: new(metric.Histogram),
	}
}

// addFragment copies the fragment in f, whose decoded header (or nil) the caller passes along.
// After an entry's last fragment it returns the message with that one entry, and until then nil.
// The caller must have checked the frame's envelope.
//
// The error is InvalidArgument if the fragment does not continue the peer's partial entry, and
// ResourceExhausted if the entry is too large. An error discards the partial entry, unless the
// fragment belongs to an earlier epoch.
func (r *reassembler) addFragment(f *frame, header *pb.Message, now time.Time) (*pb.Message, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	partial := r.peers[f.From]
	if partial == nil {
		partial = new(partialEntry)
		r.peers[f.From] = partial
	}

	switch {
	case f.Epoch < partial.epoch:
		return nil, invalidf("fragment is from epoch %d, but the current epoch is %d", f.Epoch, partial.epoch)
	case f.Epoch > partial.epoch:
		partial.discard()
		partial.epoch = f.Epoch
	}

	m, err := r.addLocked(partial, f, header, now)
	if err != nil {
		partial.discard()
	}
	return m, err
}

func (r *reassembler) addLocked(
	partial *partialEntry, f *frame, header *pb.Message, now time.Time,
) (*pb.Message, error) {
	if f.Fragment.Offset == 0 {
		if err := partial.begin(header, f.Fragment.Total, now); err != nil {
			return nil, err
		}
	}
	if err := partial.check(&f.Fragment); err != nil {
		return nil, err
	}
	partial.memory = min(partial.data.size, maxPreallocation*(partial.data.received+f.Fragment.dataLen()+1))
	partial.lastProgress = now
	r.makeRoom(partial)
	partial.data.write(f.Fragment.Data...)
	if partial.data.received < partial.data.size {
		return nil, nil //nolint:nilnil // more fragments follow
	}

	storage := new(entryStorage)
	if err := decodeEntry(partial.data.bytes(), storage); err != nil {
		return nil, invalidf("reassembled entry: %v", err)
	}
	m := partial.header
	m.Entries = []*pb.Entry{&storage.entry}
	partial.discard()
	r.durations.Record(int64(now.Sub(partial.start)))
	return m, nil
}

// makeRoom discards the entries of other senders, the longest idle first, until all fit into maxMemory. Rejecting
// the growing one instead would let senders that hang lock out the leader. The next fragment of a discarded entry
// fails its stream.
func (r *reassembler) makeRoom(growing *partialEntry) {
	for {
		var memory int
		var idlest *partialEntry
		for _, p := range r.peers {
			memory += p.memory
			if p != growing && p.memory > 0 && (idlest == nil || p.lastProgress.Before(idlest.lastProgress)) {
				idlest = p
			}
		}
		if memory <= r.maxMemory || idlest == nil {
			return
		}
		idlest.discard()
	}
}

// endEpoch discards a peer's partial entry if it belongs to the given epoch, whose stream has
// ended.
func (r *reassembler) endEpoch(from, epoch uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if partial := r.peers[from]; partial != nil && partial.epoch == epoch {
		partial.discard()
	}
}

// forget discards a peer's partial entry and its epoch.
func (r *reassembler) forget(from uint64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.peers, from)
}

// begin replaces the partial entry with a new one of total bytes. An unfinished entry is not an error,
// because [lane.keepWarm] leaves one behind.
func (p *partialEntry) begin(header *pb.Message, total uint64, now time.Time) error {
	p.discard()
	switch {
	case header == nil || header.GetType() != pb.MsgApp && header.GetType() != pb.MsgProp:
		return invalidf("first fragment has no MsgApp or MsgProp header")
	case total > maxReassembledSize:
		return status.Errorf(codes.ResourceExhausted,
			"fragmented entry of %d bytes exceeds the limit of %d", total, maxReassembledSize)
	}
	p.header = header
	p.data = assembly{size: int(total)}
	p.start = now
	return nil
}

// check returns an error unless f is the next fragment.
func (p *partialEntry) check(f *fragment) error {
	received, total := p.data.received, p.data.size
	if f.Offset != uint64(received) || f.Total != uint64(total) {
		return invalidf("fragment has offset %d of %d, expected offset %d of %d", f.Offset, f.Total, received, total)
	}
	if size := f.dataLen(); size == 0 || size > total-received {
		return invalidf("fragment has %d bytes, expected 1 to %d", size, total-received)
	}
	return nil
}

func (p *partialEntry) discard() {
	p.header = nil
	p.data = assembly{}
	p.memory = 0
}
