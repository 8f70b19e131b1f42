package node

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"

	"connectrpc.com/connect"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/dial"
	"raftlab/internal/process"
	clusterv1 "raftlab/proto/raftlab/cluster/v1"
	kvv1 "raftlab/proto/raftlab/kv/v1"
	"raftlab/transport/auth"
)

// newHTTPServer serves the unary methods of the client port as JSON, each at its gRPC
// name, and values as they are at keysPath. It has an intake of its own: a write that is forwarded waits
// for a turn at the client port of another node, which may forward one to this node.
func newHTTPServer(n *Node, kv *kvService, cluster *clusterService) *http.Server {
	kv = new(*kv)
	kv.leaderWait = httpLeaderWait
	cluster = new(*cluster)
	cluster.leaderWait = httpLeaderWait
	mux := http.NewServeMux()
	serveJSON(mux, kv.budget.bound(kvv1.KV_ServiceDesc, n.store, n.forwardedValues), kv)
	serveJSON(mux, &clusterv1.Cluster_ServiceDesc, cluster)
	serveJSON(mux, &grpc_health_v1.Health_ServiceDesc, n.health)
	all := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p, ok := peer.FromContext(r.Context()); ok && r.TLS != nil {
			r = r.WithContext(peer.NewContext(r.Context(),
				&peer.Peer{Addr: p.Addr, AuthInfo: credentials.TLSInfo{State: *r.TLS}}))
		}
		if cluster := r.Header.Get(dial.ClusterHeader); cluster != "" {
			r = r.WithContext(metadata.NewIncomingContext(r.Context(), metadata.Pairs(dial.ClusterHeader, cluster)))
		}
		// A ServeMux would clean the path and thereby change the key.
		if key, ok := strings.CutPrefix(r.URL.Path, keysPath); ok {
			n.serveKey(w, r, kv, []byte(key))
			return
		}
		mux.ServeHTTP(w, r)
	})
	var protocols http.Protocols
	protocols.SetHTTP1(true)
	return secureHTTP(n.certificate, n.cfg.ClientAuth == clientAuthOff, &http.Server{
		Protocols:         &protocols,
		ReadHeaderTimeout: handshakeTimeout,
		IdleTimeout:       clientIdle,
		MaxHeaderBytes:    maxHeaderBytes,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return peer.NewContext(ctx, &peer.Peer{Addr: c.RemoteAddr()}) // as gRPC does
		},
		Handler: process.RejectCrossOrigin(n.knownHosts(n.httpListener), newRequestLimiter(n.cfg).wrapHandler(int64(n.cfg.MaxRequestSize), all)),
	})
}

// serveJSON serves the unary methods of a service.
func serveJSON(mux *http.ServeMux, d *grpc.ServiceDesc, service any) {
	for _, method := range d.Methods {
		mux.HandleFunc("POST /"+d.ServiceName+"/"+method.MethodName, func(w http.ResponseWriter, r *http.Request) {
			resp, err := method.Handler(service, r.Context(),
				func(req any) error { return readJSON(r.Body, req.(proto.Message)) }, nil)
			writeResponse(w, r, resp, err)
		})
	}
}

// readJSON decodes a request.
func readJSON(body io.Reader, req proto.Message) error {
	data, err := io.ReadAll(body)
	if err == nil {
		err = protojson.Unmarshal(data, req)
	}
	if err != nil {
		return errorTranslator{}.toStatus(invalidf("the request is not valid: %v", err))
	}
	return nil
}

// writeResponse sends a message or a gRPC status. The message includes fields with zero values. Values
// are encoded piece by piece: slow clients would fill the memory with copies.
func writeResponse(w http.ResponseWriter, r *http.Request, resp any, err error) {
	if err != nil {
		writeError(w, r, err)
		return
	}
	to := io.Writer(w)
	if room, ok := resp.(*reservation); ok {
		room.parts, resp = 1, room.message
		defer room.sent(1)
		to = io.MultiWriter(w, room)
	}
	values := valuesOf(resp)
	taken := make([][]byte, len(values))
	for i, value := range values {
		taken[i], *value = *value, nil
	}
	body, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(resp.(proto.Message))
	if err != nil {
		writeError(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	out := bufio.NewWriterSize(to, responseChunkSize)
	for _, value := range taken {
		before, after, _ := bytes.Cut(body, []byte(`"value":`)) // in a text, JSON would escape the quotes
		_, _ = out.Write(before)
		_, _ = out.WriteString(`"value":"`)
		encoder := base64.NewEncoder(base64.StdEncoding, out)
		_, _ = encoder.Write(value)
		if encoder.Close() != nil {
			return // the client has left
		}
		body = bytes.TrimLeft(after, " ")[1:] // from the second quote
	}
	_, _ = out.Write(body)
	_ = out.Flush()
}

// valuesOf returns the values in an answer, in the order of their encoding.
func valuesOf(response any) (values []*[]byte) {
	switch answer := response.(type) {
	case *kvv1.GetResponse:
		return []*[]byte{&answer.Value}
	case *kvv1.CompareAndSwapResponse:
		return []*[]byte{&answer.Value}
	case interface{ GetResults() []*kvv1.Result }:
		for _, r := range answer.GetResults() {
			values = append(values, &r.Value)
		}
	case *kvv1.ScanResponse:
		for _, item := range answer.GetItems() {
			values = append(values, &item.Value)
		}
	}
	return values
}

const keysPath = "/v1/keys/"

// conditions are headers with which a client asks for a write of a part of the value, or only for
// the value that it knows. To ignore them would destroy data.
var conditions = []string{"Content-Range", "If-Match", "If-None-Match", "If-Unmodified-Since"}

// serveKey handles put, get and delete of a key, with the value as body.
func (n *Node) serveKey(w http.ResponseWriter, r *http.Request, kv *kvService, key []byte) {
	condition := slices.IndexFunc(conditions, func(name string) bool { return r.Header.Get(name) != "" })
	switch reading := r.Method == http.MethodGet || r.Method == http.MethodHead; {
	case r.URL.RawQuery != "", r.URL.ForceQuery: // ForceQuery: it ends with a question mark
		writeError(w, r, kv.errors.toStatus(invalidf("key: a question mark in it has to be written as %%3F")))
	case condition >= 0 && !reading:
		writeError(w, r, kv.errors.toStatus(invalidf("header %s is not supported: for a conditional write use %s",
			conditions[condition], kvv1.KV_CompareAndSwap_FullMethodName)))
	case reading:
		if err := kv.serveValue(r.Context(), w, key); err != nil {
			writeError(w, r, err)
		}
	case r.Method == http.MethodPut:
		value, _ := io.ReadAll(r.Body) // in memory
		resp, err := kv.Put(r.Context(), &kvv1.PutRequest{Key: key, Value: value})
		writeResponse(w, r, resp, err)
	case r.Method == http.MethodDelete:
		resp, err := kv.Delete(r.Context(), &kvv1.DeleteRequest{Key: key})
		writeResponse(w, r, resp, err)
	default:
		w.Header().Set("Allow", "GET, HEAD, PUT, DELETE")
		http.Error(w, "a key takes GET, PUT and DELETE", http.StatusMethodNotAllowed)
	}
}

// serveValue responds with the value of a key, or returns a gRPC status.
func (s *kvService) serveValue(ctx context.Context, w http.ResponseWriter, key []byte) error {
	room, err := s.budget.acquire(ctx, int64(s.store.ValueSize(key)))
	if err != nil {
		return s.errors.toStatus(err)
	}
	defer func() { room.Release() }()
	resp, err := s.Get(ctx, &kvv1.GetRequest{Key: key})
	if err != nil {
		return err
	}
	if !resp.GetFound() {
		return status.Error(codes.NotFound, "the key does not exist")
	}
	size := int64(len(resp.GetValue()))
	if room = s.budget.acquireNow(ctx, room, size); room != nil {
		room.startSending(size)
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	for piece := range slices.Chunk(resp.GetValue(), responseChunkSize) {
		if _, err := w.Write(piece); err != nil {
			break // the client has left
		}
		room.Progress()
	}
	return nil
}

// writeError answers with a gRPC status.
func writeError(w http.ResponseWriter, r *http.Request, err error) {
	_ = connect.NewErrorWriter().Write(w, r, connectError(err)) // fails if the client has left
}

// connectError converts a gRPC status with its text and details. It returns nil for nil. A write that
// found no leader is UNAVAILABLE: HTTP has the same status for FAILED_PRECONDITION and bad requests.
func connectError(err error) error {
	if err == nil {
		return nil
	}
	s := status.Convert(err)
	code := connect.Code(s.Code())
	if slices.ContainsFunc(s.Details(), namesLeader) {
		code = connect.CodeUnavailable
	}
	e := connect.NewError(code, errors.New(s.Message()))
	for _, packed := range s.Proto().GetDetails() {
		if detail, err := connect.NewErrorDetail(packed); err == nil { // succeeds for every Any
			e.AddDetail(detail)
		}
	}
	return e
}

func namesLeader(detail any) bool {
	_, ok := detail.(*kvv1.NotLeader)
	return ok
}

// serveHTTP serves until Shutdown or Close, and then returns nil.
func (n *Node) serveHTTP(s *http.Server, l net.Listener) error {
	s.ErrorLog = auth.HTTPErrorLog(n.log)
	serve := s.Serve
	if s.TLSConfig != nil {
		serve = func(l net.Listener) error { return s.ServeTLS(l, "", "") }
	}
	if err := serve(l); !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}
