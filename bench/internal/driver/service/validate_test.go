package service

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestInvalidDescriptions(t *testing.T) {
	const put = "put: PUT /${key}\n"
	for _, tt := range []struct{ source, want string }{
		{source: "get: GET /${key}", want: "put is required"},
		{source: "put: {a: b}", want: "line 1: expected a string"},
		{source: "put: put", want: `line 1: put, which starts with "put", is not of the form`},
		{source: "put: redis SET ${key}", want: "line 1: put must contain ${value}"},
		{source: put + "delete: DELETE /kv?recurse", want: "line 2: delete must contain ${key}"},
		{source: put + "get: GET /${key}/${value}", want: "line 2: get has the unknown placeholder ${value}"},
		{source: put + "get: GET /${kye}", want: "unknown placeholder ${kye}; it can use ${key}, "},
		{source: put + "value-at: a", want: "line 2: value-at requires get"},
		{source: put + "headers: [dark-horse]", want: "line 2: header must be of the form 'Name: value', on one line"},
		{source: respCalls + "headers: ['A: b']", want: "line 4: header has no effect on RESP"},
		{source: put + "status: {leader: a}", want: "line 2: status requires status.call"},
		{source: put + "status: {call: GET /, leader: '['}", want: "line 2: status.leader: error parsing regexp"},
		{source: put + "status: {call: GET /, applied: (a)(b)}", want: "must have one group, not 2"},
		{source: put + "login: {call: POST /login}", want: "line 2: login.call requires login.token-at"},
		{source: put + "errors: [{match: a}]", want: "line 2: errors.match requires errors.advice"},
		{source: kvProto + "put: raftlab.kv.v1.KV/Set", want: "line 2: put: raftlab.kv.v1.KV has no method Set"},
	} {
		_, err := parse(tt.source)
		if assert.ErrorContains(t, err, tt.want, tt.source) {
			assert.NotContains(t, err.Error(), "horse")
		}
	}
}
