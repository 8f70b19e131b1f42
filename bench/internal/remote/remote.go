package remote

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/status"

	"raftlab/bench/internal/load"
	"raftlab/bench/internal/results"
	"raftlab/internal/dial"
	"raftlab/internal/process"
	"raftlab/kv/setting"
	labv1 "raftlab/proto/raftlab/lab/v1"
)

// Client is a generator in another process.
type Client struct {
	Environment results.Environment // of its machine

	addr string
	conn *grpc.ClientConn
}

// Dial waits until the generator at an address answers. The error is a *results.UsageError if it was built
// from another commit than this program.
func Dial(ctx context.Context, addr string) (*Client, error) {
	conn, err := dial.To(addr, grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(math.MaxInt32)),
		// A generator that is silent for so long is given up.
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 2 * keepaliveTimeout, Timeout: keepaliveTimeout}))
	if err != nil {
		return nil, err
	}
	r := &Client{addr: addr, conn: conn}
	found, err := r.Run(ctx, &Task{Kind: Describe})
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	r.Environment = found.Environment
	return r, nil
}

// Close closes the connection.
func (r *Client) Close() error { return r.conn.Close() }

// Run implements Generator.
func (r *Client) Run(ctx context.Context, t *Task) (*Result, error) {
	var a wireResult
	err := r.drive(ctx, *t, &a)
	if err == nil && a.Error != "" {
		err = errors.New(a.Error)
	}
	if err == nil {
		return &a.Result, nil
	}
	wrapped := fmt.Errorf("generator at %s: %s", r.addr, status.Convert(err).Message())
	if status.Code(err) == codes.FailedPrecondition { // another build
		wrapped = &results.UsageError{Err: wrapped}
	}
	if a.Permanent {
		wrapped = load.Permanent(wrapped)
	}
	return &a.Result, wrapped
}

func (r *Client) drive(ctx context.Context, t Task, to *wireResult) error {
	t.Build, t.Certificate = process.CurrentBuild(), t.Options.Certificate.Bundle()
	if t.Certificate != nil && setting.ValidateLoopback("generator", r.addr) != nil {
		return errors.New("a private key for TLS is not sent in plain text: reach it through a forwarded port on loopback")
	}
	data, err := json.Marshal(t)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	wait := grpc.WaitForReady(t.Kind == Describe)
	stream, err := labv1.NewGeneratorClient(r.conn).Drive(ctx, &labv1.DriveRequest{Task: data}, wait)
	if err != nil {
		return err
	}
	for {
		resp, err := stream.Recv()
		switch {
		case err != nil:
			return err
		case resp.GetResult() != nil:
			return json.Unmarshal(resp.GetResult(), to)
		case t.OnInterval != nil:
			var iv load.Interval
			if err := json.Unmarshal(resp.GetInterval(), &iv); err != nil {
				return err
			}
			t.OnInterval(iv)
		}
	}
}
