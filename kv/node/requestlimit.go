package node

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"

	"raftlab/kv/internal/httpapi"
)

// A request is large if it has at least minLargeRequestSize bytes and also at least the memory
// limit divided by largeRequestDivisor.
const (
	minLargeRequestSize = 1 << 20
	largeRequestDivisor = 100
)

// requestLimiter bounds the memory of large writes in flight.
//
// gRPC reads a whole message before it reveals its size, so every write has to acquire a slot
// before gRPC reads more than the first flow-control window of it. A large write keeps its slot
// until it has completed. Any other write releases it once it has been read, which takes
// microseconds.
type requestLimiter struct {
	slots     chan struct{} // a semaphore
	largeSize int           // the size in bytes at which a write keeps its slot
}

// newRequestLimiter returns a limiter that has as many slots as requests of the maximum size fit
// into one eighth of the memory limit, and at least one.
func newRequestLimiter(cfg Config) requestLimiter {
	return requestLimiter{
		slots:     make(chan struct{}, max(1, cfg.memoryLimit()/8/int64(cfg.MaxRequestSize))),
		largeSize: max(minLargeRequestSize, int(cfg.memoryLimit()/largeRequestDivisor)),
	}
}

// requestSlot tracks whether one request holds a slot of a requestLimiter.
type requestSlot struct {
	slots chan struct{}
	held  bool
}

func (s *requestSlot) acquire(ctx context.Context) error {
	select {
	case s.slots <- struct{}{}:
		s.held = true
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// release frees the slot if it is held.
func (s *requestSlot) release() {
	if s.held {
		<-s.slots
		s.held = false
	}
}

// wrapService returns a copy of service in which the methods that carry values are limited.
func (l requestLimiter) wrapService(service grpc.ServiceDesc) *grpc.ServiceDesc {
	service.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		if !slices.Contains([]string{"Put", "CompareAndSwap", "Batch"}, method.MethodName) {
			continue
		}
		service.Methods[i].Handler = func(
			srv any, ctx context.Context, decode func(any) error, interceptor grpc.UnaryServerInterceptor,
		) (any, error) {
			slot := requestSlot{slots: l.slots}
			if err := slot.acquire(ctx); err != nil {
				return nil, errorTranslator{}.toStatus(err)
			}
			defer slot.release()

			decodeAndRelease := func(req any) error {
				err := decode(req)
				if proto.Size(req.(proto.Message)) < l.largeSize {
					slot.release()
				}
				return err
			}
			return method.Handler(srv, ctx, decodeAndRelease, interceptor)
		}
	}
	return &service
}

// wrapHandler returns a handler that reads each request body into memory, subject to the limiter
// and to maxSize bytes, before it calls next. It disconnects clients that send or read too slowly.
func (l requestLimiter) wrapHandler(maxSize int64, next http.Handler) http.Handler {
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		expectedSize := min(r.ContentLength, maxSize)
		if expectedSize < 0 { // the length is unknown
			expectedSize = maxSize
		}
		w := &deadlineWriter{
			ResponseWriter: rw,
			controller:     http.NewResponseController(rw),
			slot:           requestSlot{slots: l.slots},
		}
		defer w.slot.release()
		if expectedSize >= minLargeRequestSize {
			if err := w.slot.acquire(r.Context()); err != nil {
				httpapi.WriteError(w, r, errorTranslator{}.toStatus(err))
				return
			}
		}

		var body bytes.Buffer
		_ = w.controller.SetReadDeadline(time.Now().Add(transferTimeout(int(expectedSize))))
		_, err := body.ReadFrom(http.MaxBytesReader(rw, r.Body, maxSize))
		_ = w.controller.SetReadDeadline(time.Time{})
		if body.Len() < l.largeSize {
			w.slot.release()
		}
		if _, tooLarge := errors.AsType[*http.MaxBytesError](err); tooLarge {
			err = invalidf("the request exceeds max-request-size (%d bytes)", maxSize)
		}
		if err != nil {
			httpapi.WriteError(w, r, errorTranslator{}.toStatus(err))
			return
		}

		r.Body = io.NopCloser(&body)
		next.ServeHTTP(w, r)
	})
}

// deadlineWriter sets a deadline for each write, which disconnects a client that doesn't read its
// response. It also releases the request's slot as soon as the response begins.
type deadlineWriter struct {
	http.ResponseWriter

	controller *http.ResponseController
	slot       requestSlot
}

// Write implements http.ResponseWriter.
func (w *deadlineWriter) Write(p []byte) (int, error) {
	w.slot.release()
	_ = w.controller.SetWriteDeadline(time.Now().Add(transferTimeout(len(p))))
	return w.ResponseWriter.Write(p)
}

// transferTimeout returns how long an HTTP client may take to send or receive size bytes.
func transferTimeout(size int) time.Duration {
	const minBytesPerSecond = 128 << 10
	return 30*time.Second + time.Duration(size/minBytesPerSecond)*time.Second
}
