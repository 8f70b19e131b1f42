package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"

	"raftlab/kv"
)

const (
	// scanTrailerPrefix starts the last line of scan's output. It can't be confused with a key, because
	// lines with a key contain a tab.
	scanTrailerPrefix = "# keys: "
	// maxLineSize has room for an item whose bytes are all escaped, as in \xff, and for its quotes and separators.
	maxLineSize = 4*kv.MaxItemSize + 16
	// backupBufferSize is how many bytes of a backup are read or written at once.
	backupBufferSize = 64 << 10
)

// scanTrailer returns the last line of scan's output, given the checksum of the preceding lines.
func scanTrailer(keys int, sum hash.Hash32) string {
	return fmt.Sprintf(scanTrailerPrefix+"%d, crc32: %08x", keys, sum.Sum32())
}

// appendItem appends the line that scan prints for an item.
func appendItem(line, key, value []byte) []byte {
	line = append(appendField(line, key), '\t')
	return append(appendField(line, value), '\n')
}

// readBackup passes each key and value in the output of one or more scans to put, which must not keep
// them. Unless partial is set, it fails if a trailer is missing or wrong.
//
// scan quotes each carriage return and prints no empty lines, so those of an editor can be ignored.
func readBackup(in io.Reader, partial bool, put func(key, value []byte) error) error {
	lines := bufio.NewReaderSize(in, backupBufferSize)
	var line, key, value []byte // reused for each item
	// The number of keys and their checksum since the previous trailer.
	keys := 0
	sum := crc32.NewIEEE()
	endsInTrailer := false
	for n, isLast := 1, false; !isLast; n++ {
		var err error
		line, err = appendLine(line[:0], lines)
		line = bytes.TrimRight(line, "\r\n")
		isLast = errors.Is(err, io.EOF)
		switch {
		case errors.Is(err, bufio.ErrBufferFull):
			return fmt.Errorf("line %d is not output of scan: it exceeds %d MiB", n, maxLineSize>>20)
		case err != nil && !isLast:
			return err
		case len(bytes.TrimLeft(line, " ")) == 0:
		case bytes.HasPrefix(line, []byte(scanTrailerPrefix)) && !bytes.ContainsRune(line, '\t'):
			if want := scanTrailer(keys, sum); string(line) != want && !partial {
				return fmt.Errorf("line %d is %.60q, but the preceding lines require %q: "+
					"some are missing or were modified (--partial loads them as they are)", n, line, want)
			}
			keys = 0
			sum.Reset()
			endsInTrailer = true
		default:
			key, value, err = parseItem(line, key[:0], value[:0])
			if isLast && !bytes.ContainsRune(line, '\r') { // with CR as the line end, all input is one line
				return fmt.Errorf("line %d is incomplete, because it has no line break: "+
					"if the input is truncated, remove that line and use --partial", n)
			}
			if err != nil {
				return fmt.Errorf("line %d is not output of scan: %w", n, err)
			}
			if err := put(key, value); err != nil {
				return err
			}
			keys++
			line = append(line, '\n')
			_, _ = sum.Write(line) // never fails
			endsInTrailer = false
		}
	}
	if !endsInTrailer && !partial {
		return errors.New("scan's trailer with the number of keys is missing: " +
			"the input is truncated (--partial loads what is there)")
	}
	return nil
}

// appendLine appends the next line of in, with its line break. It fails with bufio.ErrBufferFull once it has
// read maxLineSize bytes without finding one.
func appendLine(line []byte, in *bufio.Reader) ([]byte, error) {
	for {
		part, err := in.ReadSlice('\n')
		line = append(line, part...)
		if !errors.Is(err, bufio.ErrBufferFull) || len(line) >= maxLineSize {
			return line, err
		}
	}
}

// parseItem returns the key and the value in a line of scan's output, if a node would accept them.
// It appends them to the two buffers.
func parseItem(line, keyBuffer, valueBuffer []byte) (key, value []byte, err error) {
	keyText, valueText, hasTab := bytes.Cut(line, []byte("\t"))
	if !hasTab {
		return nil, nil, fmt.Errorf("want a key, a tab and a value, but it begins with %.40q", line)
	}
	if key, err = parseField(keyBuffer, keyText); err != nil {
		return nil, nil, fmt.Errorf("its key %w", err)
	}
	if value, err = parseField(valueBuffer, valueText); err != nil {
		return nil, nil, fmt.Errorf("its value %w", err)
	}
	if len(key) == 0 || len(key) > kv.MaxKeySize {
		return nil, nil, fmt.Errorf("its key has %d bytes, but must have 1 to %d", len(key), kv.MaxKeySize)
	}
	if size := len(key) + len(value); size > kv.MaxItemSize {
		return nil, nil, fmt.Errorf("its key and value of %d bytes exceed the limit of %d", size, kv.MaxItemSize)
	}
	return key, value, nil
}
