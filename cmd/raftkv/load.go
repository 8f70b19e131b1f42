package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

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
			"If FILE was truncated or modified, its trailer is missing or wrong, and load fails without writing " +
			"anything. Input from a pipe can't be verified in advance, so in that case load fails after writing " +
			"the keys. With --partial, load accepts any part of scan's output.\n\n" +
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
			if file, ok := in.(io.Seeker); ok && !partial {
				if start, err := file.Seek(0, io.SeekCurrent); err == nil { // fails for a pipe
					if _, err := load(ctx, nil, in, false); err != nil {
						return fmt.Errorf("%s: %w; nothing was written", args[0], err)
					}
					if _, err := file.Seek(start, io.SeekStart); err != nil {
						return err
					}
				}
			}
			keys, err := load(ctx, s.writer, in, partial)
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

// scanTrailerPrefix starts the last line of scan's output. It can't be confused with a key, because
// lines with a key contain a tab.
const scanTrailerPrefix = "# keys: "

// scanTrailer returns the last line of scan's output, given the checksum of the preceding lines.
func scanTrailer(keys int, sum hash.Hash32) string {
	return fmt.Sprintf(scanTrailerPrefix+"%d, crc32: %08x\n", keys, sum.Sum32())
}

// load writes the keys and values from in, which is the output of one or more scans. If to is nil,
// load only verifies them. It returns the number of keys that were certainly written.
func load(ctx context.Context, to writer, in io.Reader, partial bool) (keys int, err error) {
	lines := bufio.NewReader(interruptible(ctx, in))
	// The number of keys and their checksum since the previous trailer.
	scanned := 0
	sum := crc32.NewIEEE()
	var puts []*kvv1.Operation
	size := 0
	flush := func() (err error) {
		if len(puts) > 0 && to != nil {
			_, err = to.Batch(ctx, puts)
		}
		if err == nil {
			keys = keys + len(puts)
			puts = nil
			size = 0
		}
		return err
	}
	for n := 1; ; n++ {
		line, err := lines.ReadString('\n')
		if errors.Is(err, io.EOF) {
			if err := flush(); err != nil {
				return keys, err
			}
			switch {
			case line != "":
				return keys, fmt.Errorf("line %d is incomplete", n)
			case !partial && (scanned > 0 || n == 1):
				return keys, errors.New("scan's trailer with the number of keys is missing: " +
					"the input is truncated (--partial loads what is there)")
			}
			return keys, nil
		}
		if err != nil {
			return keys, err
		}
		key, value, hasTab := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if !hasTab && strings.HasPrefix(line, scanTrailerPrefix) {
			if want := scanTrailer(scanned, sum); line != want && !partial {
				return keys, fmt.Errorf("line %d is %q, but the preceding lines require %q: "+
					"some are missing or were modified (--partial loads what is there)", n, line, want)
			}
			scanned = 0
			sum.Reset()
			continue
		}
		put := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT}
		var keyErr, valueErr error
		put.Key, keyErr = unquoteIfNeeded(key)
		put.Value, valueErr = unquoteIfNeeded(value)
		if !hasTab || keyErr != nil || valueErr != nil {
			return keys, fmt.Errorf("line %d is not output of scan: want a key, a tab and a value", n)
		}
		scanned++
		_, _ = io.WriteString(sum, line) // never fails
		putSize := len(put.Key) + len(put.Value) + putOverhead
		if size+putSize > maxLoadBatchSize {
			if err := flush(); err != nil {
				return keys, err
			}
		}
		puts = append(puts, put)
		size = size + putSize
	}
}
