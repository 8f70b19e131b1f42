package recording

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func sample() *Recording {
	const late = 100*time.Hour + time.Nanosecond
	return &Recording{
		Start: 1, End: late, Nodes: []uint64{1, 2, 3}, Lost: []uint64{3}, Simulated: true,
		Messages: []Message{
			{From: 1, To: 2, Sent: 1, Received: late, Type: TypeAppend, Bytes: 9, Entries: 2, Writes: 3, Chunk: 4, Chunks: 5},
			{From: 1, To: 3, Sent: 2, Received: 2, Seen: OnlySent, Type: TypeAppend, Paced: true, Dropped: true},
			{From: 1, To: 3, Sent: 2, Received: 2, Seen: OnlySent, Indexes: IndexRange{6, 7}, ExceededLimit: 8},
			{From: 3, To: 1, Sent: 2, Received: 2, Seen: OnlyReceived, Type: TypeUnknown},
			{From: 2, To: 1, Sent: 3, Received: 3, Type: "MsgAppResp", Rejected: true, Acknowledged: 7},
		},
		Writes: []Write{
			{Node: 1, Start: 7, End: 1008, Bytes: 9, Entries: 2, Writes: 3, Synced: true},
			{Node: 2, Start: 8, End: late, Unfinished: true},
		},
		Roles:    []Role{{Node: 1, At: 1, Name: "leader", Term: 2}},
		Faults:   []Fault{{Node: 3, At: 5, Action: "kill", Description: "node 3 was killed"}},
		Requests: []Request{{Client: 4, Start: -1234, End: 77, Class: "put", Bytes: 8, Index: 7, Error: "Unavailable"}},
	}
}

func encode(t *testing.T, r *Recording) *bytes.Buffer {
	t.Helper()
	var file bytes.Buffer
	require.NoError(t, r.Write(&file))
	return &file
}

func TestRoundTripLosesNothing(t *testing.T) {
	got, err := Read(encode(t, sample()))
	require.NoError(t, err)
	assert.Equal(t, sample(), got)
}

func TestViewersGetWholeFlowsAndNoNegativeTimes(t *testing.T) {
	text, err := gzip.NewReader(encode(t, sample()))
	require.NoError(t, err)
	var file struct{ TraceEvents []map[string]any }
	require.NoError(t, json.NewDecoder(text).Decode(&file))
	processes := map[any][]any{}
	for _, e := range file.TraceEvents {
		assert.GreaterOrEqual(t, e["ts"], 0.0)
		if e["flow_out"] == true || e["flow_in"] == true {
			processes[e["bind_id"]] = append(processes[e["bind_id"]], e["pid"])
		}
	}
	assert.Equal(t, map[any][]any{"1": {1.0, 2.0}, "5": {2.0, 1.0}}, processes)
}

func TestReadRejectsDamage(t *testing.T) {
	file := encode(t, sample()).Bytes()
	for _, length := range []int{0, len(file) / 2, len(file) - 1} {
		_, err := Read(bytes.NewReader(file[:length]))
		assert.Error(t, err, "%d bytes", length)
	}
	for want, damage := range map[string]func(*Recording){
		"the stretch is empty": func(r *Recording) { r.End = r.Start },
		"node 9 is unknown":    func(r *Recording) { r.Messages[0].To = 9 },
		"kinds of messages": func(r *Recording) {
			for i := range maxKinds {
				r.Requests = append(r.Requests, Request{Class: strconv.Itoa(i)})
			}
		},
		"is not within": func(r *Recording) { r.Writes[0].End = 2 * maxOffset },
		"101 nodes":     func(r *Recording) { r.Nodes = make([]uint64, maxNodes+1) },
		"out of order":  func(r *Recording) { r.Writes[0].End = 0 },
	} {
		r := sample()
		damage(r)
		_, err := Read(encode(t, r))
		assert.ErrorContains(t, err, want)
	}
}

// Each file breaks off after what exceeds a small limit, so Read would report that instead if it read on.
func TestReadStopsAtItsLimits(t *testing.T) {
	const role = `{"cat":"role","args":{}},`
	small := limits{events: 10, valueBytes: 1000, totalBytes: 2000}
	for want, events := range map[string]string{
		`event 1: the category "" is unknown`: strings.Repeat(`{},`, 100),
		"it has more than 10 events":          strings.Repeat(role, 100),
		"event 2: it is longer than 1000":     role + `{"name":"` + strings.Repeat("x", 5000),
		"otherData: it is longer than 1000":   `],"otherData":{"nodes":[` + strings.Repeat("1,", 5000),
		"expands to more than 2000 bytes":     strings.Repeat(strings.Repeat(" ", 400)+role, 9),
	} {
		var file bytes.Buffer
		compressed := gzip.NewWriter(&file)
		_, err := io.WriteString(compressed, `{"traceEvents":[`+events)
		require.NoError(t, err)
		require.NoError(t, compressed.Close())
		_, err = read(&file, small)
		assert.ErrorContains(t, err, want)
	}
}
