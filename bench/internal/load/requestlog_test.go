package load

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestRequestLogKeepsWhatOverlapsItsStretch(t *testing.T) {
	at := func(ns int64) time.Time { return time.Unix(0, ns) }
	var log RequestLog
	e := &execution{Pool: &Pool{Requests: &log}, base: at(0)}
	put := &Op{Kind: Put, Value: make([]byte, 8)}

	e.logRequest(0, &operation{op: put, bytes: 8, start: 0, end: 1})
	log.Start(at(10), 1)
	e.logRequest(0, &operation{op: put, bytes: 8, start: 1, end: 9})
	e.logRequest(0, &operation{op: put, bytes: 8, start: 9, end: 20, result: Result{LogIndex: 7}})
	e.logRequest(0, &operation{op: put, bytes: 8, start: 21, end: 30})
	e.logRequest(1, &operation{op: put, bytes: 8, start: 15, end: 90, result: Result{Err: context.DeadlineExceeded}})

	requests, fullAt := log.Requests()
	assert.Equal(t, at(20), fullAt)
	assert.Equal(t, []Request{
		{Client: 0, Start: at(9), End: at(20), Class: "put", Bytes: 8, LogIndex: 7},
		{Client: 1, Start: at(15), End: at(90), Class: "put", Bytes: 8, Error: "DeadlineExceeded"},
	}, requests)
}
