package node

import (
	"cmp"
	"errors"
	"io"
)

// readAheadSize is the size in bytes of each of the buffers of copyWithReadAhead.
const readAheadSize = 512 << 10

// copyWithReadAhead is like io.Copy, but reads the next part of src while dst handles the previous
// one. It no longer uses src when it returns.
func copyWithReadAhead(dst io.Writer, src io.Reader) error {
	const buffers = 4
	empty := make(chan []byte, buffers)
	filled := make(chan []byte, buffers)
	for range buffers {
		empty <- make([]byte, readAheadSize)
	}

	var readErr error // valid once filled is closed
	go func() {
		defer close(filled)
		for buf := range empty {
			n, err := src.Read(buf[:cap(buf)])
			filled <- buf[:n]
			if err != nil {
				readErr = err
				return
			}
		}
	}()

	var writeErr error
	for buf := range filled {
		if writeErr != nil {
			continue // wait for the goroutine
		}
		if _, writeErr = dst.Write(buf); writeErr != nil {
			close(empty)
			continue
		}
		empty <- buf
	}
	if errors.Is(readErr, io.EOF) {
		return writeErr
	}
	return cmp.Or(writeErr, readErr)
}
