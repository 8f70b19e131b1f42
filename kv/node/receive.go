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
)

const (
	// A write of minLargeRequestSize bytes and of a largeShare of the memory limit keeps its turn until it has its
	// answer. Smaller ones go on side by side.
	minLargeRequestSize = 1 << 20
	largeShare          = 100
	// A large value in an answer over HTTP is encoded in pieces.
	responseChunkSize = 48 << 10
)

// requestLimiter bounds the memory of large writes. gRPC reads a message of any size at once and tells its
// size only afterwards, so a write that could be large takes a turn before gRPC reads more than its
// first window. A small one has its turn for microseconds.
type requestLimiter struct {
	slots     chan struct{} // the capacity is their number
	largeSize int           // bytes from which a write keeps its turn
}

// newRequestLimiter returns turns for the largest requests that fit together into an eighth of the memory limit.
func newRequestLimiter(c Config) requestLimiter {
	return requestLimiter{
		slots:     make(chan struct{}, max(1, c.memoryLimit()/8/int64(c.MaxRequestSize))),
		largeSize: max(minLargeRequestSize, int(c.memoryLimit()/largeShare)),
	}
}

// turn is one of an intake's turns.
type turn struct {
	of    requestLimiter
	taken bool
}

func (t *turn) take(ctx context.Context) error {
	select {
	case t.of.slots <- struct{}{}:
		t.taken = true
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// leave gives the turn back, if it is taken.
func (t *turn) leave() {
	if t.taken {
		<-t.of.slots
	}
	t.taken = false
}

// wrapService returns a service whose writes take turns.
func (in requestLimiter) wrapService(service grpc.ServiceDesc) *grpc.ServiceDesc {
	service.Methods = slices.Clone(service.Methods)
	for i, method := range service.Methods {
		if !slices.Contains([]string{"Put", "CompareAndSwap", "Batch"}, method.MethodName) {
			continue
		}
		service.Methods[i].Handler = func(
			srv any, ctx context.Context, receive func(any) error, interceptor grpc.UnaryServerInterceptor,
		) (any, error) {
			t := turn{of: in}
			if err := t.take(ctx); err != nil {
				return nil, errorTranslator{}.toStatus(err)
			}
			defer t.leave()
			return method.Handler(srv, ctx, func(req any) error {
				err := receive(req)
				if proto.Size(req.(proto.Message)) < in.largeSize {
					t.leave()
				}
				return err
			}, interceptor)
		}
	}
	return &service
}

// wrapHandler receives the bodies of HTTP requests, each of at most limit bytes.
func (in requestLimiter) wrapHandler(limit int64, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size := min(r.ContentLength, limit)
		if size < 0 { // the client did not tell
			size = limit
		}
		response := &answerWriter{ResponseWriter: w, control: http.NewResponseController(w), turn: turn{of: in}}
		defer response.turn.leave()
		var body bytes.Buffer
		var err error
		if size >= minLargeRequestSize {
			err = response.turn.take(r.Context())
		}
		if err == nil {
			_ = response.control.SetReadDeadline(time.Now().Add(transferTimeout(int(size))))
			_, err = body.ReadFrom(http.MaxBytesReader(w, r.Body, limit))
			_ = response.control.SetReadDeadline(time.Time{})
			if body.Len() < in.largeSize {
				response.turn.leave()
			}
		}
		if _, large := errors.AsType[*http.MaxBytesError](err); large {
			err = invalidf("the request exceeds max-request-size, %d bytes", limit)
		}
		if err != nil {
			writeError(response, r, errorTranslator{}.toStatus(err))
			return
		}
		r.Body = io.NopCloser(&body)
		next.ServeHTTP(response, r)
	})
}

// answerWriter cuts off a client that doesn't take its answer.
type answerWriter struct {
	http.ResponseWriter

	control *http.ResponseController
	turn    turn // of the request
}

// Write implements http.ResponseWriter.
func (a *answerWriter) Write(p []byte) (int, error) {
	a.turn.leave()
	_ = a.control.SetWriteDeadline(time.Now().Add(transferTimeout(len(p))))
	return a.ResponseWriter.Write(p)
}

// transferTimeout is how long a client may take to send or receive bytes over HTTP.
func transferTimeout(bytes int) time.Duration {
	return 30*time.Second + time.Duration(bytes>>17)*time.Second
}
