package metering

import (
	"bytes"
	"errors"
	"io"
	"math"
	"net/http"
	"time"

	"google.golang.org/grpc/peer"

	"raftlab/kv/internal/httpapi"
	"raftlab/kv/internal/inflight"
	"raftlab/kv/internal/rpcerror"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// WithBufferedBody returns a handler that counts each request as a call in flight, and reads its
// body of at most maxSize bytes into memory before it calls next. It disconnects clients that send
// or read too slowly. The request's context must name the client's address as a gRPC peer.
func WithBufferedBody(maxSize int64, next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		flight := new(inflight.Call)
		defer flight.End()
		w := &httpResponse{ResponseWriter: rw, controller: http.NewResponseController(rw), flight: flight}
		var body bytes.Buffer
		var conn *inflight.Conn
		if client, ok := peer.FromContext(r.Context()); ok {
			conn = inflight.ConnOf(client.Addr)
		}
		err := flight.Begin(conn, inflight.CallBytes)
		if err == nil {
			err = w.receive(r, &body, maxSize)
		}
		if err != nil {
			httpapi.WriteError(w, r, rpcerror.Status(err))
			return
		}

		r.Body = io.NopCloser(&body)
		next.ServeHTTP(w, r.WithContext(inflight.NewContext(r.Context(), flight)))
	})
}

// httpResponse is a ResponseWriter that reports the client's progress, and sets a deadline for each
// write. It releases the request as soon as the response begins.
type httpResponse struct {
	http.ResponseWriter

	controller *http.ResponseController
	flight     *inflight.Call
	request    inflight.Reservation
}

// receive waits for room for the body of r and then reads it.
func (w *httpResponse) receive(r *http.Request, body *bytes.Buffer, maxSize int64) (err error) {
	expectedSize := min(r.ContentLength, maxSize)
	if expectedSize < 0 { // the length is unknown
		expectedSize = maxSize
	}
	source := progressReader{Reader: http.MaxBytesReader(w.ResponseWriter, r.Body, maxSize), flight: w.flight}
	read := func(reserve, limit int64) (inflight.Reservation, error) {
		return w.flight.ReceiveRequest(r.Context(), reserve, func() error {
			_ = w.controller.SetReadDeadline(time.Now().Add(transferTimeout(int(min(limit, expectedSize)))))
			_, err := body.ReadFrom(io.LimitReader(source, limit))
			_ = w.controller.SetReadDeadline(time.Time{})
			return err
		})
	}

	// A body of unknown length takes room in steps for as long as there is some. Otherwise even the
	// smallest would have to wait for room for the largest.
	complete := false
	for size := int64(inflight.SmallSize); r.ContentLength < 0 && !complete; size *= 2 {
		room, ok := w.flight.TryReserveRequest(size)
		if !ok {
			break
		}
		w.request.Release()
		w.request = room
		_, err = read(0, size-int64(body.Len()))
		complete = err != nil || int64(body.Len()) < size
	}
	if !complete {
		beginning := w.request
		w.request, err = read(inflight.UnlessSmall(expectedSize), math.MaxInt64)
		beginning.Release()
	}

	w.request.Resize(inflight.UnlessSmall(int64(body.Len())))
	if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
		return rpcerror.Invalidf("the request exceeds max-request-size (%d bytes), whose maximum is %dMiB: send less data",
			maxSize, kvv1.MaxRequestSize>>20)
	}
	return err
}

// Write implements http.ResponseWriter.
func (w *httpResponse) Write(p []byte) (int, error) {
	w.request.Release()
	_ = w.controller.SetWriteDeadline(time.Now().Add(transferTimeout(len(p))))
	defer w.flight.Sent()
	return w.ResponseWriter.Write(p)
}

// progressReader reports each read to a call.
type progressReader struct {
	io.Reader

	flight *inflight.Call
}

// Read implements io.Reader.
func (r progressReader) Read(p []byte) (int, error) {
	defer r.flight.Received()
	return r.Reader.Read(p)
}

// transferTimeout returns how long an HTTP client may take to send or receive size bytes.
func transferTimeout(size int) time.Duration {
	const minBytesPerSecond = 128 << 10
	return 30*time.Second + time.Duration(size/minBytesPerSecond)*time.Second
}
