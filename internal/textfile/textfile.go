// Package textfile reads the text files that users supply, in the encodings in which Windows saves
// them.
package textfile

import (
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

// ReadFile is like [os.ReadFile], but decodes the file as [NewReader] does.
func ReadFile(path string) ([]byte, error) {
	file, err := os.Open(path) //nolint:gosec // the user chooses the file
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(NewReader(file))
}
