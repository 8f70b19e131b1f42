package service

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/reflection"
	reflectionv1 "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/descriptorpb"
)

const (
	proto3       = `syntax = "proto3"; `
	pairService  = "service S { rpc Put(Pair) returns (Pair); } "
	pairMessage  = "message Pair { string key = 1; bytes value = 2; } "
	pairEncoding = "\x0a\x01k\x12\x01v"
)

// writeFiles writes files, given as path and content in turn, and returns the path of the first.
func writeFiles(t *testing.T, files ...string) string {
	t.Helper()
	dir := t.TempDir()
	for i := 0; i < len(files); i += 2 {
		path := filepath.Join(dir, files[i])
		require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o750))
		require.NoError(t, os.WriteFile(path, []byte(files[i+1]), 0o600))
	}
	return filepath.Join(dir, files[0])
}

// encodedPut returns the request that puts the value v under the key k.
func encodedPut(c *client) string {
	return string(c.put.(*grpcCall).request.append(nil, &arguments{key: []byte("k"), value: []byte("v")}))
}

func TestProtoFiles(t *testing.T) {
	const pair = pairService + pairMessage
	for name, files := range map[string][]string{
		"field named like its type": {"a.proto", proto3 + pair + "message Busy {} message Error { Busy Busy = 1; }"},
		"proto2": {"a.proto", `syntax = "proto2"; ` + pairService + `
			message Pair { required string key = 1; optional bytes value = 2; extensions 9 to 99; }
			extend Pair { optional int32 extra = 9; }
			message M { optional group G = 1 { optional int32 a = 2 [default = 3]; } }`},
		"edition 2023": {"a.proto", `edition = "2023"; option features.field_presence = IMPLICIT; ` + pair},
		"well-known import": {"a.proto", proto3 + `import "google/protobuf/timestamp.proto"; ` + pair +
			"message M { google.protobuf.Timestamp at = 1; }"},
		"options from a missing import": {"a.proto", proto3 + `import "gateway/annotations.proto";
			option (gateway.all) = true;
			service S { rpc Put(Pair) returns (Pair) { option (gateway.http) = { post: "/put" }; } }
			message Pair { string key = 1 [json_name = "name", (gateway.required) = true]; bytes value = 2; }`},
		"unused types from a missing import": {
			"a.proto", `syntax = "proto2"; import "b.proto";
			service S { rpc Put(Pair) returns (Pair); rpc Other(x.In) returns (x.Out); }
			message Pair { optional string key = 1; optional bytes value = 2; optional x.Mode mode = 3 [default = FAST]; }
			message M { map<string, x.In> m = 1; oneof o { x.In a = 2; } }`,
			"b.proto", proto3 + `import public "missing.proto";`,
		},
		"one file under two names": {
			"api/a.proto", proto3 + `import "api/pair.proto"; import "b.proto"; ` + pairService,
			"api/b.proto", proto3 + `import "pair.proto"; message B { Pair pair = 1; }`,
			"api/pair.proto", proto3 + pairMessage,
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newFixture(t, "put: S/Put\nproto: "+writeFiles(t, files...), "127.0.0.1:1").client()
			assert.Equal(t, pairEncoding, encodedPut(c))
		})
	}
}

func TestProtoFileErrors(t *testing.T) {
	for source, want := range map[string]string{
		`edition = "2024"; ` + pairService + pairMessage: "has edition 2024, which the built-in compiler lacks: " +
			"run protoc --include_imports --descriptor_set_out=FILE, and set protoset to that file",
		proto3 + pairService + "message Pair { Typo key = 1; }": "a.proto:1:79: field Pair.key: unknown type Typo",
		proto3 + `import "missing.proto"; ` + pairService:       "an import that was not found",
		proto3 + `import "a/b.proto"; ` + pairService:           "cycle",
	} {
		path := writeFiles(t, "a.proto", source, "a/b.proto", proto3+`import "a.proto";`)
		s, err := parse("put: S/Put\nproto: " + path)
		if err == nil {
			err = s.Check(t.Context(), newFixture(t, "put: S/Put", "127.0.0.1:1").connection)
		}
		assert.ErrorContains(t, err, want)
	}
}

func descriptorOf(t *testing.T, text string) *descriptorpb.FileDescriptorProto {
	t.Helper()
	file := new(descriptorpb.FileDescriptorProto)
	require.NoError(t, prototext.Unmarshal([]byte(text), file))
	return file
}

const pairDescriptor = `message_type { name: "Pair"
	field { name: "key" number: 1 label: LABEL_OPTIONAL type: TYPE_STRING }
	field { name: "value" number: 2 label: LABEL_OPTIONAL type: TYPE_BYTES } }`

func TestProtoset(t *testing.T) {
	set, err := proto.Marshal(&descriptorpb.FileDescriptorSet{File: []*descriptorpb.FileDescriptorProto{
		descriptorOf(t, `name: "s.proto" syntax: "editions" edition: EDITION_2024 dependency: "pair.proto"
			service { name: "S" method { name: "Put" input_type: ".Pair" output_type: ".Pair" } }`),
		descriptorOf(t, `name: "pair.proto" syntax: "proto3" `+pairDescriptor),
	}})
	require.NoError(t, err)
	source := "put: S/Put\nprotoset: " + writeFiles(t, "s.protoset", string(set))
	assert.Equal(t, pairEncoding, encodedPut(newFixture(t, source, "127.0.0.1:1").client()))

	_, err = parse(source + "\nproto: a.proto")
	require.ErrorContains(t, err, "proto and protoset cannot be combined")
	_, err = parse(strings.Replace(source, "protoset:", "proto:", 1))
	require.ErrorContains(t, err, "is a descriptor set: use protoset")
	_, err = parse("put: S/Put\nprotoset: " + writeFiles(t, "a.proto", proto3+pairMessage))
	require.ErrorContains(t, err, "is not a descriptor set")
}

// serveSymbols serves reflection that returns one file for each symbol, and nothing else.
func serveSymbols(t *testing.T, files map[string]string) string {
	return serveGRPC(t, func(reflection.GRPCServer) {}, grpc.UnknownServiceHandler(func(_ any, s grpc.ServerStream) error {
		var request reflectionv1.ServerReflectionRequest
		if err := s.RecvMsg(&request); err != nil {
			return err
		}
		text, ok := files[request.GetFileContainingSymbol()]
		if !ok {
			return status.Error(codes.NotFound, "no such symbol")
		}
		encoded, err := proto.Marshal(descriptorOf(t, text))
		assert.NoError(t, err)
		return s.SendMsg(&reflectionv1.ServerReflectionResponse{
			MessageResponse: &reflectionv1.ServerReflectionResponse_FileDescriptorResponse{
				FileDescriptorResponse: &reflectionv1.FileDescriptorResponse{FileDescriptorProto: [][]byte{encoded}},
			},
		})
	}))
}

// grpc-js describes each package as one file, with relative type names and without imports.
func TestReflectionWithoutImports(t *testing.T) {
	files := map[string]string{
		"t.S": `name: "t.proto" package: "t" syntax: "proto3"
			service { name: "S" method { name: "Put" input_type: "m.Pair" output_type: "google.protobuf.Empty" } }`,
		"m.Pair": `name: "m.proto" package: "m" syntax: "proto3" ` + pairDescriptor + ` message_type { name: "Busy" }
			message_type { name: "Error"
				field { name: "Busy" number: 1 label: LABEL_OPTIONAL type: TYPE_MESSAGE type_name: "Busy" } }`,
	}
	assert.Equal(t, pairEncoding, encodedPut(newFixture(t, "put: t.S/Put", serveSymbols(t, files)).client()))

	incomplete := serveSymbols(t, map[string]string{"t.S": files["t.S"]})
	assertPermanent(t, newFixture(t, "put: t.S/Put", incomplete).runCheck(), "do not define m.Pair: use --proto")
	invalid := serveSymbols(t, map[string]string{"t.S": strings.Replace(files["t.S"], "proto3", "proto4", 1)})
	assertPermanent(t, newFixture(t, "put: t.S/Put", invalid).runCheck(), "reflection is unusable: set proto")
}
