package recording

import (
	"cmp"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"
)

// limits bound the memory that reading takes. A run may come from an untrusted source, and gzip can expand a file
// a thousandfold.
type limits struct {
	events     int
	valueBytes int64 // of one event or of the header, besides what the decoder has read ahead
	totalBytes int64 // after decompression
}

// fileLimits leave room for nine nodes and their clients, all with the largest budget that the lab grants.
var fileLimits = limits{events: 400_000, valueBytes: 16 << 10, totalBytes: 128 << 20}

const (
	// maxNodes is far more than a trial has, even if nodes join.
	maxNodes = 100
	// maxKinds is far more than there are types of messages and classes of requests.
	maxKinds = 100
	// maxOffset keeps sums and differences of times from overflowing.
	maxOffset = 10_000 * time.Hour
)

// Read reads what [Recording.Write] has written. It fails if the file is damaged, contradicts itself, or is larger
// than a trial can record. It decodes one event at a time, and stops at the first that is not valid.
func Read(r io.Reader) (*Recording, error) { return read(r, fileLimits) }

func read(r io.Reader, l limits) (*Recording, error) {
	decompressed, err := gzip.NewReader(r)
	if err != nil {
		return nil, err
	}
	t := &traceReader{limits: l, flows: map[string]int{}}
	t.input = io.LimitedReader{R: decompressed, N: l.valueBytes}
	t.decoder = json.NewDecoder(&t.input)
	if err := t.readFile(); err != nil {
		return nil, err
	}
	if err := t.rec.validate(); err != nil {
		return nil, err
	}
	return &t.rec, nil
}

// traceReader builds a recording from a [traceFile].
type traceReader struct {
	limits  limits
	input   io.LimitedReader // gets a new allowance for each value
	decoder *json.Decoder

	rec   Recording
	flows map[string]int // indexes of rec.Messages
}

// readFile reads the two members of the file, in the order in which they are written.
func (t *traceReader) readFile() error {
	if err := t.expect(json.Delim('{'), "traceEvents", json.Delim('[')); err != nil {
		return err
	}
	for n := 1; t.decoder.More(); n++ {
		if n > t.limits.events {
			return fmt.Errorf("it has more than %d events", t.limits.events)
		}
		if err := t.readEvent(); err != nil {
			return fmt.Errorf("event %d: %w", n, err)
		}
	}
	if err := t.expect(json.Delim(']'), "otherData"); err != nil {
		return err
	}
	if err := t.readHeader(); err != nil {
		return fmt.Errorf("otherData: %w", err)
	}
	if err := t.expect(json.Delim('}')); err != nil {
		return err
	}
	_, err := io.Copy(io.Discard, &t.input) // gzip verifies its checksum at the end
	return err
}

func (t *traceReader) expect(tokens ...json.Token) error {
	for _, want := range tokens {
		got, err := t.decoder.Token()
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("expected %q before byte %d", want, t.decoder.InputOffset())
		}
	}
	return nil
}

// decode reads the next value, within the limits.
func (t *traceReader) decode(value any) error {
	if t.decoder.InputOffset() > t.limits.totalBytes {
		return fmt.Errorf("the file expands to more than %d bytes", t.limits.totalBytes)
	}
	t.input.N = t.limits.valueBytes
	err := t.decoder.Decode(value)
	if err != nil && t.input.N == 0 && errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("it is longer than %d bytes", t.limits.valueBytes)
	}
	t.input.N = t.limits.valueBytes // for the punctuation that follows
	return err
}

// readEvent adds an event to the recording. Its times lack the origin, which is not known yet.
func (t *traceReader) readEvent() error {
	var e traceEvent[json.RawMessage]
	if err := t.decode(&e); err != nil || e.Phase == phaseMetadata {
		return err
	}
	start := e.Timestamp.duration() - e.Shift
	end := start + e.Duration.duration()
	switch e.Category {
	case categorySent, categoryReceived:
		if sent, ok := t.flows[e.Flow]; ok && e.FlowIn {
			t.rec.Messages[sent].Received = start
			return nil
		}
		t.flows[e.Flow] = len(t.rec.Messages)
		return appendItem(&t.rec.Messages, Message{Sent: start, Received: start}, e.Args)
	case categoryWrite:
		return appendItem(&t.rec.Writes, Write{Start: start, End: end}, e.Args)
	case categoryRole:
		return appendItem(&t.rec.Roles, Role{At: start}, e.Args)
	case categoryFault:
		return appendItem(&t.rec.Faults, Fault{At: start}, e.Args)
	case categoryRequest:
		return appendItem(&t.rec.Requests, Request{Start: start, End: end}, e.Args)
	}
	return fmt.Errorf("the category %.20q is unknown", e.Category)
}

// appendItem completes an item that has only its times, and appends it to a list.
func appendItem[T item](list *[]T, it T, args json.RawMessage) error {
	err := json.Unmarshal(args, &it)
	*list = append(*list, it)
	return err
}

func (t *traceReader) readHeader() error {
	var h traceHeader
	if err := t.decode(&h); err != nil {
		return err
	}
	r := &t.rec
	r.Start, r.End, r.Nodes, r.Lost, r.Simulated = h.Start, h.End, h.Nodes, h.Lost, h.Simulated
	r.shiftItems(h.Origin)
	return nil
}

func (r *Recording) shiftItems(by time.Duration) {
	for i := range r.Messages {
		r.Messages[i].Sent += by
		r.Messages[i].Received += by
	}
	for i := range r.Writes {
		r.Writes[i].Start += by
		r.Writes[i].End += by
	}
	for i := range r.Roles {
		r.Roles[i].At += by
	}
	for i := range r.Faults {
		r.Faults[i].At += by
	}
	for i := range r.Requests {
		r.Requests[i].Start += by
		r.Requests[i].End += by
	}
}

// validate checks what the users of a recording rely on.
func (r *Recording) validate() error {
	if r.End <= r.Start || len(r.Nodes) == 0 {
		return errors.New("the stretch is empty")
	}
	if len(r.Nodes) > maxNodes {
		return fmt.Errorf("it has %d nodes, but the limit is %d", len(r.Nodes), maxNodes)
	}
	if n := r.countKinds(); n > maxKinds {
		return fmt.Errorf("it has %d kinds of messages and requests, but the limit is %d", n, maxKinds)
	}
	for _, id := range r.mentionedNodes() {
		if !slices.Contains(r.Nodes, id) {
			return fmt.Errorf("node %d is unknown", id)
		}
	}
	return cmp.Or(checkRange(r.Start, r.End), checkTimes(r.Messages), checkTimes(r.Writes), checkTimes(r.Roles),
		checkTimes(r.Faults), checkTimes(r.Requests))
}

func (r *Recording) countKinds() int {
	kinds := map[string]bool{}
	for _, m := range r.Messages {
		kinds[m.Type] = true
	}
	for _, q := range r.Requests {
		kinds[q.Class] = true
	}
	return len(kinds)
}

func checkRange(start, end time.Duration) error {
	if start < -maxOffset || end > maxOffset {
		return fmt.Errorf("the time from %v to %v is not within %v of the window", start, end, maxOffset)
	}
	return nil
}

func checkTimes[T item](items []T) error {
	previous := -maxOffset
	for _, it := range items {
		start, end := it.span()
		if err := checkRange(start, end); err != nil {
			return err
		}
		if start < previous || end < start {
			return fmt.Errorf("the item from %v to %v is out of order", start, end)
		}
		previous = start
	}
	return nil
}
