// Package textfile reads the text files that users supply, in the encodings in which Windows saves
// them.
package textfile

import (
	"fmt"
	"io"
	"os"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

// NewReader returns the text of r as UTF-8, without a byte order mark. Input that does not begin
// with the mark of UTF-16 is otherwise unchanged, even if it is not valid UTF-8.
func NewReader(r io.Reader) io.Reader {
	return transform.NewReader(r, unicode.BOMOverride(transform.Nop))
}

// MaxSize is the size in bytes of the largest file that [ReadFile] accepts. No settings need more.
const MaxSize = 1 << 20

// ReadFile is like [os.ReadFile], but decodes the file as [NewReader] does. It fails as soon as it has
// read more than [MaxSize] bytes, so the file may be endless.
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // the user chooses the file
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	limited := &io.LimitedReader{R: file, N: MaxSize + 1}
	text, err := io.ReadAll(NewReader(limited))
	if limited.N == 0 {
		return nil, fmt.Errorf("%s exceeds the maximum size of %d MiB; check that it is the right file", path, MaxSize>>20)
	}
	return text, err
}
