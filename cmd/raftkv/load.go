package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"raftlab/internal/textfile"
	kvv1 "raftlab/proto/raftlab/kv/v1"
)

const (
	maxLoadBatchSize = 256 << 10 // bytes per batch; a larger value gets a batch of its own
	putOverhead      = 16        // bytes charged per put, which also limits the number of puts in a batch
	recordHeaderSize = 8         // see copyVerified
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
			// The decoder makes small reads, and each would wake the goroutine of interruptible.
			in = bufio.NewReaderSize(interruptible(ctx, in), backupBufferSize)
			backup, err := copyVerified(textfile.NewReader(in), partial)
			if err != nil {
				return fmt.Errorf("%s: %w; nothing was written", args[0], err)
			}
			defer func() { _ = backup.Close() }()
			keys, err := load(ctx, s.writer, backup)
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
//
// So that the text is parsed only once, the copy holds records: the sizes of a key and its value as two
// little-endian uint32, followed by their bytes.
func copyVerified(in io.Reader, partial bool) (*os.File, error) {
	file, err := os.CreateTemp("", "raftkv-load-")
	if err != nil {
		return nil, fmt.Errorf("TMPDIR must name a directory for a copy of the input: %w", err)
	}
	err = os.Remove(file.Name())
	if err == nil {
		err = writeRecords(file, in, partial)
	}
	if err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

func writeRecords(to io.Writer, backup io.Reader, partial bool) error {
	out := bufio.NewWriterSize(to, backupBufferSize)
	sizes := make([]byte, recordHeaderSize)
	err := readBackup(backup, partial, func(key, value []byte) error {
		binary.LittleEndian.PutUint32(sizes, uint32(len(key)))
		binary.LittleEndian.PutUint32(sizes[4:], uint32(len(value)))
		_, _ = out.Write(sizes) // the last write repeats any error
		_, _ = out.Write(key)
		_, err := out.Write(value)
		return err
	})
	if err != nil {
		return err
	}
	return out.Flush()
}

// load writes the records of copyVerified. It returns the number of keys that were certainly written.
func load(ctx context.Context, to writer, records io.Reader) (keys int, err error) {
	in := bufio.NewReaderSize(records, backupBufferSize)
	var b putBatch
	for {
		if err := b.read(in); err != nil || len(b.puts) == 0 {
			return keys, err
		}
		if _, err := to.Batch(ctx, b.puts); err != nil {
			return keys, err
		}
		keys += len(b.puts)
	}
}

// putBatch holds the puts of one request. The next request reuses its memory.
type putBatch struct {
	puts []*kvv1.Operation
	data []byte // the keys and values of puts
}

// read replaces the puts with the next records that fit into a batch. At the end of in, there are none.
func (b *putBatch) read(in *bufio.Reader) error {
	b.puts = b.puts[:0]
	b.data = b.data[:0]
	for {
		sizes, err := in.Peek(recordHeaderSize)
		if len(sizes) == 0 && errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		keySize := int(binary.LittleEndian.Uint32(sizes))
		size := keySize + int(binary.LittleEndian.Uint32(sizes[4:]))
		n := len(b.puts)
		if n > 0 && len(b.data)+size+(n+1)*putOverhead > maxLoadBatchSize {
			return nil
		}

		_, _ = in.Discard(recordHeaderSize) // never fails after Peek
		start := len(b.data)
		b.data = slices.Grow(b.data, size)[:start+size]
		item := b.data[start:]
		if _, err := io.ReadFull(in, item); err != nil {
			return err
		}
		b.puts = slices.Grow(b.puts, 1)[:n+1]
		if b.puts[n] == nil {
			b.puts[n] = &kvv1.Operation{Kind: kvv1.OperationKind_OPERATION_KIND_PUT}
		}
		b.puts[n].Key = item[:keySize]
		b.puts[n].Value = item[keySize:]
	}
}
