package service

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

const wellKnownProto = `proto: |
  edition = "2023";
  import "google/protobuf/any.proto"; import "google/protobuf/struct.proto";
  import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto";
  service S { rpc M(A) returns (A); rpc Get(google.protobuf.StringValue) returns (google.protobuf.BytesValue); }
  message A {
    string key = 1; google.protobuf.StringValue text = 2; google.protobuf.BytesValue value = 3;
    google.protobuf.Struct object = 4; google.protobuf.Value anything = 5; google.protobuf.Any packed = 6;
    google.protobuf.Timestamp at = 7; repeated google.protobuf.StringValue list = 8;
    map<string, google.protobuf.StringValue> by_key = 9; A group = 10 [features.message_encoding = DELIMITED];
    google.protobuf.Int64Value id = 11;
  }
`

// A request with placeholders equals the one that protojson, and thus grpcurl, makes of the same
// JSON with the placeholders filled in.
func TestPlaceholdersInWellKnownTypes(t *testing.T) {
	const url = `"@type": "type.googleapis.com/`
	for _, members := range []string{
		`"text": "${value}"`,
		`"value": "${value}", "text": "constant", "at": "2026-01-02T03:04:05Z"`,
		`"list": ["a", "${value}"], "byKey": {"${key}": "x", "y": "${value}"}`,
		`"object": {"n": 1, "none": null, "${key}": {"items": [true, "${value}", ["${key}"]]}}`,
		`"anything": "<${value}>"`,
		`"packed": {` + url + `A", "key": "constant", "text": "${value}"}`,
		`"packed": {` + url + `google.protobuf.StringValue", "value": "${value}"}`,
		`"packed": {` + url + `google.protobuf.Duration", "value": "3s"}, "text": "${value}"`,
		`"group": {"key": "constant", "text": "${value}"}`,
		`"id": "${key.number}", "text": "${value}"`,
	} {
		t.Run(members, func(t *testing.T) {
			body := `{"key": "${key}", ` + members + "}"
			put := newFixture(t, wellKnownProto+"put: 'S/M "+body+"'", "127.0.0.1:1").client().put.(*grpcCall)
			a := arguments{key: []byte("k1"), value: []byte(strings.Repeat("v", 200))}
			got := dynamicpb.NewMessage(put.response)
			require.NoError(t, proto.Unmarshal(put.request.append(nil, &a), got))
			gotJSON, err := protojson.MarshalOptions{Resolver: put.types}.Marshal(got)
			require.NoError(t, err)

			if strings.HasPrefix(members, `"value"`) { // JSON has bytes in base64
				body = strings.Replace(body, "${value}", base64.StdEncoding.EncodeToString(a.value), 1)
			}
			assert.JSONEq(t, string(parseTemplate(body).append(nil, &a)), string(gotJSON))
		})
	}
}

func TestWrappers(t *testing.T) {
	const calls = `put: 'S/M {"key": "${key}", "text": {"value": "${value}"}}'` + "\n"
	c := newFixture(t, wellKnownProto+calls+`get: 'S/Get "${key}"'`, "127.0.0.1:1").client()
	assert.Equal(t, "\x0a\x01k\x12\x03\x0a\x01v", encodedPut(c))
	assert.True(t, c.NeedsText())
	assert.Equal(t, "\x0a\x01k", string(c.get.(*grpcCall).request.append(nil, &arguments{key: []byte("k")})))

	// Without JSON and paths, the fields named value are used, although they are wrappers.
	c = newFixture(t, wellKnownProto+"put: S/M\nget: S/M", "127.0.0.1:1").client()
	r, err := c.get.(*grpcCall).decode([]byte(encodedPut(c)))
	require.NoError(t, err)
	assert.Equal(t, reply{data: []byte("v"), found: true}, r)

	timestamp := newFixture(t, wellKnownProto+`put: 'S/M {"key": "${key}", "at": "${value}"}'`, "127.0.0.1:1")
	assertPermanent(t, timestamp.runCheck(), "a google.protobuf.Timestamp cannot hold the placeholder")
}
