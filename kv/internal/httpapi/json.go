package httpapi

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"io"
	"net/http"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// RegisterService serves each unary method of a gRPC service at "POST /SERVICE/METHOD", with JSON
// requests and responses. Interceptors are not run.
func RegisterService(mux *http.ServeMux, desc *grpc.ServiceDesc, service any) {
	for _, method := range desc.Methods {
		mux.HandleFunc("POST /"+desc.ServiceName+"/"+method.MethodName, func(w http.ResponseWriter, r *http.Request) {
			decode := func(req any) error {
				if err := readJSON(r.Body, req.(proto.Message)); err != nil {
					return invalidf("invalid request: %v", err)
				}
				return nil
			}
			resp, err := method.Handler(service, r.Context(), decode, nil)
			WriteResponse(w, r, resp, err)
		})
	}
}

func readJSON(body io.Reader, req proto.Message) error {
	data, err := io.ReadAll(body)
	if err != nil {
		return err
	}
	return protojson.Unmarshal(data, req)
}

// WriteResponse writes the result of a gRPC handler: err if it isn't nil, and otherwise resp as
// JSON, including fields with zero values. resp is a proto.Message, whose values WriteResponse
// clears.
//
// Values are encoded as they are sent, because slow clients would otherwise fill the memory with
// encoded copies.
func WriteResponse(w http.ResponseWriter, r *http.Request, resp any, err error) {
	if err != nil {
		WriteError(w, r, err)
		return
	}

	// Marshal the message with empty values, and then splice the real ones into the output.
	values := takeValues(resp)
	skeleton, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(resp.(proto.Message))
	if err != nil {
		WriteError(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	out := bufio.NewWriterSize(w, ChunkSize)
	for _, value := range values {
		// This can't match inside a string, where JSON would escape the quotes.
		before, after, _ := bytes.Cut(skeleton, []byte(`"value":`))
		_, _ = out.Write(before)
		_, _ = out.WriteString(`"value":"`)
		encoder := base64.NewEncoder(base64.StdEncoding, out)
		_, _ = encoder.Write(value)
		if encoder.Close() != nil {
			return // the client has disconnected
		}
		skeleton = bytes.TrimLeft(after, " ")[1:] // continue at the closing quote of the empty value
	}
	_, _ = out.Write(skeleton)
	_ = out.Flush()
}

// takeValues removes the values from a response and returns them in the order of their encoding.
func takeValues(resp any) [][]byte {
	var values [][]byte
	take := func(value *[]byte) {
		values = append(values, *value)
		*value = nil
	}
	switch resp := resp.(type) {
	case *kvv1.GetResponse:
		take(&resp.Value)
	case *kvv1.CompareAndSwapResponse:
		take(&resp.Value)
	case interface{ GetResults() []*kvv1.Result }:
		for _, result := range resp.GetResults() {
			take(&result.Value)
		}
	case *kvv1.ScanResponse:
		for _, item := range resp.GetItems() {
			take(&item.Value)
		}
	}
	return values
}
