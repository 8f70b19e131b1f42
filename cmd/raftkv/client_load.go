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
	maxLoadBatchSize = 256 << 10 // per batch; a larger value has its own batch
	putOverhead      = 16        // overhead of a put, which also limits the number of puts
)

func loadCommand(opts *globalOptions) *cobra.Command {
	var partial bool
	cmd := &cobra.Command{
		Use:   "load FILE",
		Short: "Write the keys and values printed by scan",
		Long: `Write the keys and values in FILE, the output of raftkv scan. FILE - reads standard
input. Other keys don't change.

If FILE was cut off or changed, the last line that scan printed is missing or wrong.
Then load fails and writes nothing. From a pipe it has written the keys before it gets
there, so it fails afterwards. With --partial it takes any part of scan's output.

If load fails for another reason, some keys may have been written: load the file again.`,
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
				if start, err := file.Seek(0, io.SeekCurrent); err == nil { // it is no pipe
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
	cmd.Flags().BoolVar(&partial, "partial", false, "load a part of scan's output: don't check its last line")
	return cmd
}

// scanTrailerPrefix begins the last line of scan. Lines with a key have a tab.
const scanTrailerPrefix = "# keys: "

// scanTrailer returns the last line of scan, for the sum of the lines before it.
func scanTrailer(keys int, sum hash.Hash32) string {
	return fmt.Sprintf(scanTrailerPrefix+"%d, crc32: %08x\n", keys, sum.Sum32())
}

// load writes the keys and values from in, the output of one or more scans; with a nil writer it
// only checks them. It returns the number of keys that have certainly been written.
func load(ctx context.Context, to writer, in io.Reader, partial bool) (keys int, err error) {
	lines := bufio.NewReader(interruptible(ctx, in))
	scanned, sum := 0, crc32.NewIEEE() // since the last line of the previous scan
	var puts []*kvv1.Operation
	size := 0
	flush := func() (err error) {
		if len(puts) > 0 && to != nil {
			_, err = to.Batch(ctx, puts)
		}
		if err == nil {
			keys, puts, size = keys+len(puts), nil, 0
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
				return keys, errors.New("the last line of scan, with the number of keys, is missing: " +
					"the rest was cut off (--partial loads what is there)")
			}
			return keys, nil
		}
		if err != nil {
			return keys, err
		}
		key, value, tab := strings.Cut(strings.TrimSuffix(line, "\n"), "\t")
		if !tab && strings.HasPrefix(line, scanTrailerPrefix) {
			if want := scanTrailer(scanned, sum); line != want && !partial {
				return keys, fmt.Errorf("line %d is %q, but the lines before it add up to %q: "+
					"some are missing or changed (--partial loads what is there)", n, line, want)
			}
			scanned = 0
			sum.Reset()
			continue
		}
		put := &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT}
		var badKey, badValue error
		put.Key, badKey = unquoteIfNeeded(key)
		put.Value, badValue = unquoteIfNeeded(value)
		if !tab || badKey != nil || badValue != nil {
			return keys, fmt.Errorf("line %d is no line of scan: a key, a tab and a value, quoted as in Go", n)
		}
		scanned++
		_, _ = io.WriteString(sum, line) // never fails
		more := len(put.Key) + len(put.Value) + putOverhead
		if size+more > maxLoadBatchSize {
			if err := flush(); err != nil {
				return keys, err
			}
		}
		puts, size = append(puts, put), size+more
	}
}
