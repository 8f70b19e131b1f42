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
	// A write of largeRequest bytes and of a largeShare of the memory limit keeps its turn until it has its
	// answer. Smaller ones go on side by side.
	largeRequest = 1 << 20
	largeShare   = 100
	// A large value in an answer over HTTP is encoded in pieces.
	answerPiece = 48 << 10
)

// intake bounds the memory of large writes. gRPC reads a message of any size at once and tells its
// size only afterwards, so a write that could be large takes a turn before gRPC reads more than its
// first window. A small one has its turn for microseconds.
type intake struct {
	turns chan struct{} // the capacity is their number
	large int           // bytes from which a write keeps its turn
}

// newIntake returns turns for the largest requests that fit together into an eighth of the memory limit.
func newIntake(c Config) intake {
	return intake{
		turns: make(chan struct{}, max(1, c.memoryLimit()/8/int64(c.MaxRequest))),
		large: max(largeRequest, int(c.memoryLimit()/largeShare)),
	}
}

// turn is one of an intake's turns.
type turn struct {
	of    intake
	taken bool
}

func (t *turn) take(ctx context.Context) error {
	select {
	case t.of.turns <- struct{}{}:
		t.taken = true
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// leave gives the turn back, if it is taken.
func (t *turn) leave() {
	if t.taken {
		<-t.of.turns
	}
	t.taken = false
}

// bound returns a service whose writes take turns.
func (in intake) bound(service grpc.ServiceDesc) *grpc.ServiceDesc {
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
				return nil, translator{}.status(err)
			}
			defer t.leave()
			return method.Handler(srv, ctx, func(req any) error {
				err := receive(req)
				if proto.Size(req.(proto.Message)) < in.large {
					t.leave()
				}
				return err
			}, interceptor)
		}
	}
	return &service
}

// bodies receives the bodies of HTTP requests, each of at most limit bytes.
func (in intake) bodies(limit int64, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		size := min(r.ContentLength, limit)
		if size < 0 { // the client did not tell
			size = limit
		}
		answer := &answerWriter{ResponseWriter: w, control: http.NewResponseController(w), turn: turn{of: in}}
		defer answer.turn.leave()
		var body bytes.Buffer
		var err error
		if size >= largeRequest {
			err = answer.turn.take(r.Context())
		}
		if err == nil {
			_ = answer.control.SetReadDeadline(time.Now().Add(timeFor(int(size))))
			_, err = body.ReadFrom(http.MaxBytesReader(w, r.Body, limit))
			_ = answer.control.SetReadDeadline(time.Time{})
			if body.Len() < in.large {
				answer.turn.leave()
			}
		}
		if _, large := errors.AsType[*http.MaxBytesError](err); large {
			err = invalidf("the request exceeds max-request-size, %d bytes", limit)
		}
		if err != nil {
			writeError(answer, r, translator{}.status(err))
			return
		}
		r.Body = io.NopCloser(&body)
		next.ServeHTTP(answer, r)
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
	_ = a.control.SetWriteDeadline(time.Now().Add(timeFor(len(p))))
	return a.ResponseWriter.Write(p)
}

// timeFor is how long a client may take to send or receive bytes over HTTP.
func timeFor(bytes int) time.Duration { return 30*time.Second + time.Duration(bytes>>17)*time.Second }
