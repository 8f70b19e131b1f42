package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"raftlab/internal/textfile"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	maxLoadBatchSize = 256 << 10 // bytes per batch; a larger value gets a batch of its own
	putOverhead      = 16        // bytes charged per put, which also limits the number of puts in a batch
)

func loadCommand(opts *globalOptions) *cobra.Command {
	var partial bool
	cmd := &cobra.Command{
		Use:   "load FILE",
		Short: "Write the keys and values that scan printed",
		Long: "Write the keys and values in FILE, which is the output of raftkv scan. If FILE is -, they are read " +
			"from standard input. Other keys are not changed.\n\n" +
			"load first verifies all of its input, and keeps a copy in $TMPDIR meanwhile. If the input was " +
			"truncated or modified, load fails without writing anything. With --partial, it accepts any lines " +
			"of scan's output.\n\n" +
			"If load fails for another reason, some keys may have been written. It is safe to load the file " +
			"again.",
		Example: `  raftkv load backup.txt
  head -n 100 backup.txt | raftkv load - --partial`,
		Args: cobra.ExactArgs(1),
		RunE: withClient(opts, func(ctx context.Context, s *invocation, args []string) error {
			in := s.cmd.InOrStdin()
			if args[0] != "-" {
				file, err := os.Open(args[0])
				if err != nil {
					return err
				}
				defer func() { _ = file.Close() }()
				in = file
			}
			backup, err := copyVerified(textfile.NewReader(interruptible(ctx, in)), partial)
			if err != nil {
				return fmt.Errorf("%s: %w; nothing was written", args[0], err)
			}
			defer func() { _ = backup.Close() }()
			keys, err := load(ctx, s.writer, backup, partial)
			if err != nil {
				return fmt.Errorf("%s: after %d keys: %w", args[0], keys, err)
			}
			format := "keys loaded: %d\n"
			if s.opts.json() {
				format = "{\"keys\":%d}\n"
			}
			_, err = fmt.Fprintf(s.cmd.OutOrStdout(), format, keys)
			return err
		}),
	}
	cmd.Flags().BoolVar(&partial, "partial", false, "accept incomplete scan output; skips the trailer check")
	return cmd
}

// copyVerified verifies a backup, and returns a temporary copy that is gone once it is closed. A pipe
// can't be read twice, and a file could change in between.
func copyVerified(in io.Reader, partial bool) (*os.File, error) {
	file, err := os.CreateTemp("", "raftkv-load-")
	if err != nil {
		return nil, fmt.Errorf("TMPDIR must name a directory for a copy of the input: %w", err)
	}
	err = os.Remove(file.Name())
	if err == nil {
		err = readBackup(io.TeeReader(in, file), partial, func(_, _ []byte) error { return nil })
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// load writes the keys and values of a backup. It returns the number of keys that were certainly written.
func load(ctx context.Context, to writer, backup io.Reader, partial bool) (keys int, err error) {
	var puts []*kvv1.Operation
	size := 0
	flush := func() error {
		if len(puts) == 0 {
			return nil
		}
		if _, err := to.Batch(ctx, puts); err != nil {
			return err
		}
		keys += len(puts)
		puts = nil
		size = 0
		return nil
	}
	err = readBackup(backup, partial, func(key, value []byte) error {
		putSize := len(key) + len(value) + putOverhead
		if size+putSize > maxLoadBatchSize {
			if err := flush(); err != nil {
				return err
			}
		}
		puts = append(puts, &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT, Key: key, Value: value})
		size += putSize
		return nil
	})
	if err == nil {
		err = flush()
	}
	return keys, err
}
