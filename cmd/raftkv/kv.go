package main

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"io"
	"iter"
	"strings"

	"github.com/spf13/cobra"

	"raftlab/internal/cli"
	"raftlab/kv/client"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

func putCommand(opts *globalOptions) *cobra.Command {
	return &cobra.Command{
		Use:        "put KEY VALUE",
		SuggestFor: []string{"set", "write"},
		Short:      "Write a key",
		Long: "Write a key. If VALUE is -, the value is read from standard input. If VALUE begins with a dash, put " +
			"-- before it.",
		Example: `  raftkv put greeting hello
  raftkv put photo - < photo.jpg`,
		Args: cobra.ExactArgs(2),
		RunE: withClient(opts, func(ctx context.Context, s *invocation, args []string) error {
			value, err := s.readValue(ctx, args[1])
			if err != nil {
				return err
			}
			w, err := s.writer.Put(ctx, []byte(args[0]), value)
			if err != nil {
				return err
			}
			return afterWrite(s.print(w, "version %d, revision %d, index %d\n", w.GetVersion(), w.GetRevision(),
				w.GetAppliedIndex()))
		}),
	}
}

func addReadFlag(cmd *cobra.Command, mode *client.ReadMode) *cobra.Command {
	usage := "consistency of the read, `" + strings.Join(client.ReadModeNames(), "|") +
		"`. A stale read may miss acknowledged writes; the other modes always return the latest value. " +
		"Any node can serve follower and stale reads. Lease reads assume bounded clock drift"
	cmd.Flags().Func("read", usage+" (default: linearizable)", func(name string) (err error) {
		*mode, err = client.ParseReadMode(name)
		return err
	})
	return cmd
}

func getCommand(opts *globalOptions) *cobra.Command {
	mode := client.ReadLinearizable
	return addReadFlag(&cobra.Command{
		Use:   "get KEY",
		Short: "Print the value of a key",
		Long: "Print the value of a key exactly as it is stored, without a trailing newline. If the key does not " +
			"exist, exit with code 4.",
		Example: `  raftkv get greeting
  raftkv get greeting --read stale`,
		Args: cobra.ExactArgs(1),
		RunE: withClient(opts, func(ctx context.Context, s *invocation, args []string) error {
			r, err := s.Get(ctx, []byte(args[0]), mode)
			if err != nil {
				return err
			}
			if err := s.print(r, "%s", r.GetValue()); err != nil || r.GetFound() {
				return err
			}
			return &cli.ExitError{Code: exitNoKey, Err: fmt.Errorf("no such key: %s", quoteIfNeeded(args[0]))}
		}),
	}, &mode)
}

func delCommand(opts *globalOptions) *cobra.Command {
	return &cobra.Command{
		Use:        "del KEY",
		SuggestFor: []string{"delete", "rm"},
		Short:      "Delete a key",
		Long:       "Delete a key. Deleting a key that does not exist succeeds.",
		Example:    `  raftkv del greeting`,
		Args:       cobra.ExactArgs(1),
		RunE: withClient(opts, func(ctx context.Context, s *invocation, args []string) error {
			r, err := s.writer.Delete(ctx, []byte(args[0]))
			if err != nil {
				return err
			}
			outcome := "deleted"
			if !r.GetDeleted() {
				outcome = "not found"
			}
			return afterWrite(s.print(r, "%s, revision %d, index %d\n", outcome, r.GetRevision(), r.GetAppliedIndex()))
		}),
	}
}

func casCommand(opts *globalOptions) *cobra.Command {
	var expect string
	var absent bool
	cmd := &cobra.Command{
		Use:   "cas KEY (--expect OLD|--expect-absent) VALUE",
		Short: "Compare and swap: write a key only if it has the expected value",
		Long: "Write a key only if it has the value OLD or, with --expect-absent, only if it does not exist. On a " +
			"mismatch, print the current value and exit with code 3. If VALUE is -, the value is read from " +
			"standard input.",
		Example: `  raftkv cas greeting --expect hello goodbye
  raftkv cas lock --expect-absent mine`,
		Args: cobra.ExactArgs(2),
		RunE: withClient(opts, func(ctx context.Context, s *invocation, args []string) error {
			value, err := s.readValue(ctx, args[1])
			if err != nil {
				return err
			}
			r, err := s.writer.CompareAndSwap(ctx, &kvv1.CompareAndSwapRequest{
				Key: []byte(args[0]), Expect: []byte(expect), ExpectAbsent: absent, Value: value,
			})
			if err != nil {
				return err
			}
			if r.GetSucceeded() {
				return afterWrite(s.print(r, "version %d, revision %d, index %d\n", r.GetVersion(), r.GetRevision(),
					r.GetAppliedIndex()))
			}
			if err := s.print(r, "%s", r.GetValue()); err != nil {
				return err
			}
			reason := "does not exist"
			if r.GetFound() {
				reason = fmt.Sprintf("has a different value, version %d", r.GetVersion())
			}
			err = fmt.Errorf("mismatch: %s %s", quoteIfNeeded(args[0]), reason)
			return &cli.ExitError{Code: exitMismatch, Err: err}
		}),
	}
	cmd.Flags().StringVar(&expect, "expect", "", "write only if the current value is `OLD`")
	cmd.Flags().BoolVar(&absent, "expect-absent", false, "write only if the key does not exist")
	cmd.MarkFlagsMutuallyExclusive("expect", "expect-absent")
	cmd.MarkFlagsOneRequired("expect", "expect-absent")
	return cmd
}

func scanCommand(opts *globalOptions) *cobra.Command {
	var limit uint32
	mode := client.ReadLinearizable
	cmd := &cobra.Command{
		Use:   "scan PREFIX",
		Short: "Print all keys with a prefix, and their values",
		Long: "Print all keys that start with PREFIX, and their values, in key order and from one consistent " +
			"snapshot. An empty PREFIX selects all keys.\n\n" +
			"Each line holds a key, a tab and a value. A key or value is quoted as a Go string if it begins with " +
			"a double quote or contains a tab, a line break or unprintable bytes. The last line is a trailer with " +
			"the number of keys and the CRC-32 of all preceding lines. If it is missing, the output is " +
			"incomplete. raftkv load verifies it.\n\n" +
			"With -o json, each line is an object with the key and value in base64.",
		Example: `  raftkv scan users/ --limit 10
  raftkv scan "" > backup.txt`,
		Args: cobra.ExactArgs(1),
		RunE: withClient(opts, func(ctx context.Context, s *invocation, args []string) error {
			out := bufio.NewWriterSize(s.cmd.OutOrStdout(), backupBufferSize)
			req := &kvv1.ScanRequest{Prefix: []byte(args[0]), Limit: limit, StopAtLimit: limit > 0}
			err := printItems(out, s.Scan(ctx, req, mode), opts.json())
			return cmp.Or(err, out.Flush()) // the items before an error are valid
		}),
	}
	cmd.Flags().Uint32Var(&limit, "limit", 0, "print at most `N` keys (0: all)")
	return addReadFlag(cmd, &mode)
}

// printItems prints the items of a scan. Text ends with a trailer, unless the scan fails.
func printItems(out io.Writer, items iter.Seq2[*kvv1.KeyValue, error], asJSON bool) error {
	keys := 0
	sum := crc32.NewIEEE()
	var line []byte
	for item, err := range items {
		if err != nil {
			return err
		}
		if asJSON {
			err = printJSON(out, item)
		} else {
			line = appendItem(line[:0], item.GetKey(), item.GetValue())
			_, _ = sum.Write(line) // never fails
			_, err = out.Write(line)
		}
		if err != nil {
			return err
		}
		keys++
	}
	if asJSON {
		return nil
	}
	_, err := fmt.Fprintln(out, scanTrailer(keys, sum))
	return err
}
