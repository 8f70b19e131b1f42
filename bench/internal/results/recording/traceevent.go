package recording

import (
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strconv"
	"time"
)

// In the Trace Event Format, each node is a process with a thread for each kind of item, and the clients are
// the threads of one more process. A message is an empty slice at each of its known ends, and a flow between
// them. The arguments of an event are the fields of its item, except for the times.

// traceFile is the JSON object format of a trace.
type traceFile struct {
	Events []traceEvent[any] `json:"traceEvents"`
	Header traceHeader       `json:"otherData"`
}

type traceHeader struct {
	// Origin is the time that has the timestamp 0. It is 0 unless an item began before the window, because
	// viewers drop negative timestamps.
	Origin time.Duration `json:"origin_ns"`
	Start  time.Duration `json:"start_ns"`
	End    time.Duration `json:"end_ns"`
	Nodes  []uint64      `json:"nodes"`
	Lost   []uint64      `json:"lost,omitempty"`

	Simulated bool `json:"simulated,omitempty"`
}

type traceEvent[Args any] struct {
	Name     string `json:"name"`
	Category string `json:"cat,omitempty"`
	Phase    string `json:"ph"`
	Process  uint64 `json:"pid"`
	Thread   uint64 `json:"tid"`
	Args     Args   `json:"args,omitempty"`

	FlowOut bool   `json:"flow_out,omitempty"`
	FlowIn  bool   `json:"flow_in,omitempty"`
	Flow    string `json:"bind_id,omitempty"`

	Timestamp microseconds `json:"ts"`
	Duration  microseconds `json:"dur"`
	// Shift is by how much Timestamp is later than the true time; see addMessageEnd. Viewers ignore it.
	Shift time.Duration `json:"shift_ns,omitempty"`
}

// microseconds is the unit of the format. Its fraction keeps the nanoseconds.
type microseconds float64

func toMicroseconds(d time.Duration) microseconds { return microseconds(d) / 1e3 }

func (m microseconds) duration() time.Duration { return time.Duration(math.Round(float64(m) * 1e3)) }

const (
	phaseComplete = "X"
	phaseMetadata = "M"

	categorySent     = "sent"
	categoryReceived = "received"
	categoryWrite    = "wal"
	categoryRole     = "role"
	categoryFault    = "event"
	categoryRequest  = "request"

	// labProcess has the clients and the faults. Its ID is above those of the nodes.
	labProcess = 1000
)

// Write writes the recording in the Trace Event Format, compressed with gzip.
func (r *Recording) Write(w io.Writer) error {
	b := traceBuilder{threads: map[track]uint64{}, ends: map[instant]int{}}
	b.Header = traceHeader{Origin: min(0, r.earliest()), Start: r.Start, End: r.End, Nodes: r.Nodes, Lost: r.Lost}
	var suffix string
	if r.Simulated {
		b.Header.Simulated, suffix = true, " (simulated)"
	}
	b.addName("process_name", labProcess, 0, "raftbench"+suffix)
	for _, id := range r.Nodes {
		b.addName("process_name", id, 0, fmt.Sprint("node ", id, suffix))
	}
	for _, f := range r.Faults {
		b.add(track{labProcess, "events"}, categoryFault, f.Description, f.At, f.At, f)
	}
	for _, role := range r.Roles {
		b.add(track{role.Node, "role"}, categoryRole, role.Name, role.At, role.At, role)
	}
	for i, m := range r.Messages {
		b.addMessage(strconv.Itoa(i+1), m)
	}
	for _, write := range r.Writes {
		b.add(track{write.Node, "WAL"}, categoryWrite, "write", write.Start, write.End, write)
	}
	for _, q := range r.Requests {
		b.add(track{labProcess, fmt.Sprint("client ", q.Client)}, categoryRequest, q.Class, q.Start, q.End, q)
	}
	compressed := gzip.NewWriter(w)
	return errors.Join(json.NewEncoder(compressed).Encode(b.traceFile), compressed.Close())
}

// earliest returns the time at which the first item or the stretch begins.
func (r *Recording) earliest() time.Duration {
	return min(r.Start, firstStart(r.Messages), firstStart(r.Writes), firstStart(r.Roles), firstStart(r.Faults),
		firstStart(r.Requests))
}

func firstStart[T item](items []T) time.Duration {
	if len(items) == 0 {
		return math.MaxInt64
	}
	start, _ := items[0].span()
	return start
}

// track is one row of a viewer.
type track struct {
	process uint64
	name    string
}

// instant is a point on a track.
type instant struct {
	track track
	at    time.Duration
}

type traceBuilder struct {
	traceFile
	threads map[track]uint64
	ends    map[instant]int // the number of ends of messages so far
}

func (b *traceBuilder) addName(kind string, process, thread uint64, name string) {
	b.Events = append(b.Events, traceEvent[any]{
		Name: kind, Phase: phaseMetadata, Process: process, Thread: thread, Args: map[string]string{"name": name},
	})
}

// add adds a slice. The result is valid until the next call.
func (b *traceBuilder) add(t track, category, name string, start, end time.Duration, args any) *traceEvent[any] {
	if b.threads[t] == 0 { // as in Linux, no two threads or processes share an ID
		b.threads[t] = labProcess + 1 + uint64(len(b.threads))
		b.addName("thread_name", t.process, b.threads[t], t.name)
	}
	b.Events = append(b.Events, traceEvent[any]{
		Name: name, Category: category, Phase: phaseComplete, Process: t.process, Thread: b.threads[t], Args: args,
		Timestamp: toMicroseconds(start - b.Header.Origin), Duration: toMicroseconds(end - start),
	})
	return &b.Events[len(b.Events)-1]
}

func (b *traceBuilder) addMessage(flow string, m Message) {
	sender := track{m.From, fmt.Sprint("to node ", m.To)}
	receiver := track{m.To, fmt.Sprint("from node ", m.From)}
	switch m.Seen {
	case OnlySent:
		b.addMessageEnd(sender, categorySent, m.Type, m.Sent, m)
	case OnlyReceived:
		b.addMessageEnd(receiver, categoryReceived, m.Type, m.Received, m)
	default:
		sent := b.addMessageEnd(sender, categorySent, m.Type, m.Sent, m)
		sent.Flow, sent.FlowOut = flow, true
		received := b.addMessageEnd(receiver, categoryReceived, m.Type, m.Received, nil)
		received.Flow, received.FlowIn = flow, true
	}
}

// addMessageEnd adds an empty slice. In virtual time, all chunks of an append can leave at the same instant.
// Perfetto would stack them, with a row for each, so they are set a nanosecond apart.
func (b *traceBuilder) addMessageEnd(t track, category, name string, at time.Duration, args any) *traceEvent[any] {
	shift := time.Duration(b.ends[instant{t, at}])
	b.ends[instant{t, at}]++
	e := b.add(t, category, name, at+shift, at+shift, args)
	e.Shift = shift
	return e
}
