package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"raftlab/internal/cli"
	"raftlab/internal/dial"
	"raftlab/kv/client"
	"raftlab/kv/setting"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

// invocation is one run of a client command.
type invocation struct {
	*client.Client
	writer writer // the client, or its session with --exactly-once
	cmd    *cobra.Command
	opts   *globalOptions
}

func addAttemptTimeoutFlag(cmd *cobra.Command, opts *globalOptions) *cobra.Command {
	cmd.Flags().DurationVar(&opts.attemptTimeout, "attempt-timeout", 0,
		"try another node if one does not respond within `DUR` (0: never)")
	return cmd
}

func addWriteFlags(cmd *cobra.Command, opts *globalOptions) *cobra.Command {
	cmd.Flags().BoolVar(&opts.exactlyOnce, "exactly-once", false,
		"retry writes until the cluster responds or --timeout expires; a retried write is never applied twice")
	return addAttemptTimeoutFlag(cmd, opts)
}

// writer is implemented by both a client and a session.
type writer interface {
	Put(ctx context.Context, key, value []byte) (*kvv1.WriteResponse, error)
	Delete(ctx context.Context, key []byte) (*kvv1.DeleteResponse, error)
	CompareAndSwap(ctx context.Context, req *kvv1.CompareAndSwapRequest) (*kvv1.CompareAndSwapResponse, error)
	Batch(ctx context.Context, operations []*kvv1.Operation) (*kvv1.BatchResponse, error)
}

// unreachableTimeout is how long a command waits for an unreachable node. It is long enough for a
// restart.
const unreachableTimeout = time.Second

// withClient returns the RunE of a command that needs a cluster. It validates the
// endpoints, applies --timeout and assigns exit codes to errors.
func withClient(
	opts *globalOptions, do func(ctx context.Context, s *invocation, args []string) error,
) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		endpoints, err := parseEndpoints(opts.endpoints)
		if err != nil {
			return err
		}
		certificate, err := cli.LoadCertificate(opts.tls)
		if err != nil {
			return err
		}
		cfg := client.Config{
			Endpoints:       endpoints,
			RefreshInterval: -1, // a command is too short-lived for the membership to change
			AttemptTimeout:  opts.attemptTimeout,
			DialOptions:     []grpc.DialOption{certificate.DialOption(0)},
		}
		if !opts.exactlyOnce {
			cfg.UnreachableTimeout = unreachableTimeout
		}
		c, err := client.New(cfg)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		ctx, cancel := context.WithTimeout(cmd.Context(), opts.timeout)
		defer cancel()
		s := &invocation{Client: c, writer: c, cmd: cmd, opts: opts}
		if opts.exactlyOnce {
			// The session outlasts the command, even if the client can't renew it.
			session, err := c.OpenSession(ctx, min(opts.timeout, 23*time.Hour)+time.Minute)
			if err != nil {
				return opts.annotateError(err)
			}
			s.writer = session
			defer func() {
				ctx, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				_ = session.Close(ctx) // if it fails, the session expires
			}()
		}
		return opts.annotateError(do(ctx, s, args))
	}
}

func parseEndpoints(list []string) ([]string, error) {
	endpoints := make([]string, 0, len(list))
	for _, e := range list {
		e = strings.TrimSpace(e)
		if err := setting.ValidateAddress("endpoint", e, 1); err != nil {
			return nil, err
		}
		endpoints = append(endpoints, e)
	}
	if len(endpoints) == 0 {
		return nil, cli.Usagef("no endpoints: set --endpoints or RAFTKV_ENDPOINTS")
	}
	return endpoints, nil
}

// annotateError gives a client's error its exit code, and adds a hint where one helps.
func (o *globalOptions) annotateError(err error) error {
	var e *client.Error
	if !errors.As(err, &e) {
		e = &client.Error{}
	}
	switch {
	case e.Applied == kvv1.Applied_APPLIED_UNKNOWN:
		return &cli.ExitError{Code: exitUnknown, Err: err}
	case e.Code == codes.InvalidArgument:
		return &cli.ExitError{Code: exitUsage, Err: err}
	case e.Unreachable && !strings.Contains(err.Error(), dial.FrozenNode):
		return fmt.Errorf(
			"%w (start a node with raftkv serve; if it uses TLS, set --tls-cert, --tls-key and --tls-ca)", err)
	case e.Code == codes.DeadlineExceeded, errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w (--timeout is %s)", err, o.timeout)
	}
	return err
}

// print prints the formatted text or, with -o json, the message m.
func (s *invocation) print(m proto.Message, format string, args ...any) error {
	if s.opts.json() {
		return printJSON(s.cmd.OutOrStdout(), m)
	}
	_, err := fmt.Fprintf(s.cmd.OutOrStdout(), format, args...)
	return err
}

// printJSON prints a message as one line of protobuf JSON, like grpcurl: 64-bit numbers are
// strings, bytes are in base64.
func printJSON(w io.Writer, m proto.Message) error {
	data, err := protojson.MarshalOptions{UseProtoNames: true, EmitUnpopulated: true}.Marshal(m)
	if err != nil {
		return err
	}
	// protojson deliberately varies its spacing.
	var line bytes.Buffer
	if err := json.Compact(&line, data); err != nil {
		return err
	}
	line.WriteByte('\n')
	_, err = line.WriteTo(w)
	return err
}

// afterWrite wraps an error from printing the response to a successful write. The exit code must
// not suggest that the write failed.
func afterWrite(err error) error {
	if err == nil {
		return nil
	}
	return &cli.ExitError{
		Code: exitUnknown,
		Err:  fmt.Errorf("the write was applied, but the response could not be printed: %w", err),
	}
}

// readValue returns the VALUE argument, or all of standard input if the argument is "-".
func (s *invocation) readValue(ctx context.Context, arg string) ([]byte, error) {
	if arg != "-" {
		return []byte(arg), nil
	}
	data, err := io.ReadAll(interruptible(ctx, s.cmd.InOrStdin()))
	if err != nil {
		return nil, fmt.Errorf("reading standard input: %w", err)
	}
	return data, nil
}

// interruptible wraps in so that reads fail once ctx is done, even if they are blocked on a
// terminal or pipe.
func interruptible(ctx context.Context, in io.Reader) io.Reader {
	r, w := io.Pipe()
	context.AfterFunc(ctx, func() { _ = w.CloseWithError(ctx.Err()) })
	go func() {
		_, err := io.Copy(w, in)
		_ = w.CloseWithError(err)
	}()
	return r
}
